// Joins CRC-32C values without their bytes: crc(A B) = crc(A) * x^(8 |B|) + crc(B), modulo the CRC's polynomial.
// A polynomial is held in 32 bits, with x^0 in the highest.

const POLYNOMIAL = 0x82f63b78 | 0
const ONE = 1 << 31
const X_TO_THE_8 = ONE >>> 8

/** Entry `256 * place + digit` is x^(8 n) for n = digit * 256^place: a length has one factor for each of its bytes. */
const POWERS = /* @__PURE__ */ makePowers()

/** Returns the CRC-32C of two byte strings in a row, from that of each and the length of the second, below 4 GiB. */
export function combineCrc(first: number, second: number, secondBytes: number): number {
  let crc = first | 0
  for (let rest = secondBytes, at = 0; rest > 0; rest >>>= 8, at += 256) crc = multiply(crc, POWERS[at + (rest & 255)]!)
  return (crc ^ second) >>> 0
}

function multiply(a: number, b: number): number {
  let product = 0
  for (; a !== 0; a <<= 1) {
    product ^= b & (a >> 31)
    b = (b >>> 1) ^ (POLYNOMIAL & -(b & 1))
  }
  return product
}

function makePowers(): Int32Array {
  const powers = new Int32Array(4 * 256)
  for (let at = 0, base = X_TO_THE_8; at < powers.length; at += 256) {
    let power = ONE
    for (let digit = 0; digit < 256; digit++, power = multiply(base, power)) powers[at + digit] = power
    base = power
  }
  return powers
}
