// Stand-ins for the unpacked archive and for systemd, with which the pages install and start services. The suite hosts
// has the real ones.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { repositoryRoot } from '../support/repository.ts'
import type { Machine } from './machine.ts'

const { version } = JSON.parse(readFileSync(join(repositoryRoot, 'package.json'), 'utf8')) as { version: string }

/** Runs the command of a unit with the unit's settings, as `enable --now` does, but as root. */
const SYSTEMCTL = `set -eu
for unit; do :; done
value() { sed -n "s/^$1=-*//p" "/etc/systemd/system/$unit.service" | sed "s/%H/$(hostname)/g"; }
settings() { for file in $(value EnvironmentFile); do [ ! -e "$file" ] || grep -v '^#' "$file"; done; }
directories=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
mkdir -p "/var/lib/$(value StateDirectory)"
env -i PATH=$directories $(value Environment) $(settings) $(value ExecStart) >>"/var/log/$unit.log" 2>&1 &`

export const installServices = async (machine: Machine): Promise<void> => {
  machine.program('systemctl', SYSTEMCTL)
  await machine.run(`ln -s ${repositoryRoot}/deploy quorate-${version}-linux-x64`)
}
