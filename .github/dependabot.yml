version: 2
updates:
  - package-ecosystem: npm
    directory: /
    schedule:
      interval: weekly
    # One pull request for all compatible updates; each major update gets its own.
    groups:
      compatible:
        update-types: [minor, patch]
    ignore:
      # The types must be those of the oldest supported Node.js.
      - dependency-name: '@types/node'
        update-types: [version-update:semver-major]

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
