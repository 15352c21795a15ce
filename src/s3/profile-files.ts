// Reads the AWS config and credentials files for the SDK, whose own reader knows only UTF-8 and has no size limit.

import { join } from 'node:path'
import { externalDataInterceptor, getHomeDir } from '@smithy/core/config'
import { ZERO_BYTES, decodeTextFile } from '../base/index.ts'
import { readOperatorFile } from '../files/index.ts'

const FILES = { AWS_CONFIG_FILE: 'config', AWS_SHARED_CREDENTIALS_FILE: 'credentials' }
const SETTING_NAME = /^[ \t]*\w+(?=[ \t]*=)/gm

export function profileFilePaths(): string[] {
  return Object.entries(FILES).map(([variable, name]) => {
    const given = process.env[variable] || `~/.aws/${name}`
    return given.startsWith('~/') ? join(getHomeDir(), given.slice(2)) : given
  })
}

/**
 * Reads the files as they are now. One that cannot be opened counts as empty, as in every AWS tool.
 * @throws Error for a file that is too large, or no text
 */
export async function loadProfileFiles(): Promise<void> {
  for (const path of profileFilePaths()) {
    const text = await readOperatorFile(path).then(decodeTextFile, (error: NodeJS.ErrnoException) => {
      if (error.code === 'EFBIG') throw error
      return ''
    })
    // The SDK would find no profile in it, and go on to other credentials.
    if (text.includes('\0')) throw new Error(`${path} ${ZERO_BYTES}`)
    // The AWS CLI ignores the case of these names, but the SDK does not.
    externalDataInterceptor.interceptFile(
      path,
      text.replace(SETTING_NAME, (name) => name.toLowerCase()),
    )
  }
}
