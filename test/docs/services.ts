// Stand-ins for the programs with which the pages install the package and start its services.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { repositoryRoot } from '../support/repository.js'
import type { Machine } from './machine.js'

const { version } = JSON.parse(readFileSync(join(repositoryRoot, 'package.json'), 'utf8')) as { version: string }

/** Machines cannot reach the registry. `test/integration/package` packs and installs the package. */
const NPM = `set -eu
[ "$*" = 'install --global --prefix /usr/local ./quorate-${version}.tgz' ]
mkdir -p /usr/local/lib/node_modules
ln -s ${repositoryRoot} /usr/local/lib/node_modules/quorate`

/** Runs the command of a unit with the unit's settings, as `enable --now` does, but as root. */
const SYSTEMCTL = `set -eu
for unit; do :; done
value() { sed -n "s/^$1=-*//p" "/etc/systemd/system/$unit.service" | sed "s/%H/$(hostname)/g"; }
directories=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
mkdir -p "/var/lib/$(value StateDirectory)"
env -i PATH=$directories $(value Environment) $(cat "$(value EnvironmentFile)") $(value ExecStart) >>"/var/log/$unit.log" 2>&1 &`

export const installServices = (machine: Machine): void => {
  machine.program('npm', NPM)
  machine.program('systemctl', SYSTEMCTL)
}
