import t from 'tap'
import { goSorted } from './go-sort.ts'

t.test('orders equal elements like Go when it falls back to heapsort', async (t) => {
  // Every partition of these keys is lopsided (McIlroy, "A Killer Adversary for Quicksort").
  const keys = [
    2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 25, 0, 13, 28, 24, 25, 27, 26, 27, 28, 24, 14, 16, 1, 17, 27, 20, 22, 28, 15,
    19, 18, 27, 24, 25, 28, 26, 21, 28, 27, 26, 25, 24, 24, 23, 26, 25,
  ]
  // The result of `sort.Sort` in Go 1.26.
  const places = [
    12, 24, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 13, 22, 30, 23, 25, 32, 31, 27, 38, 28, 45, 15, 43, 34, 21, 44, 42, 35,
    47, 11, 16, 41, 46, 37, 18, 19, 17, 40, 26, 33, 36, 39, 20, 29, 14,
  ]
  t.same(
    goSorted([...keys.keys()], (a, b) => keys[a]! < keys[b]!),
    places,
  )
})
