// Base class of our credentials for channels of grpc-js.

import { ChannelCredentials } from '@grpc/grpc-js'

/**
 * Becomes a subclass of grpc-js' class with the first instance. An ordinary `extends` would load grpc-js at every
 * start, and members do not dial each other with it.
 */
function Late(this: object): void {
  if (!(this instanceof ChannelCredentials)) Object.setPrototypeOf(Late.prototype, ChannelCredentials.prototype)
}

// The parent has no fields and an empty constructor: only its prototype is missing until then.
export const LateCredentials = Late as unknown as typeof ChannelCredentials
