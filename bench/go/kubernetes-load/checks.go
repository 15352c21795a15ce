// Checks all that the servers return, and ends the run at the first fault. Each value ends with a checksum of its key
// and its other bytes.
package main

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"log"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Processors compute this checksum at gigabytes a second, so it takes no cores from the servers.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Revision of the newest compaction that this run has requested.
var compacted atomic.Int64

func checksumOf(key, value []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value[:len(value)-crc32.Size])
}

// seal overwrites the end of the value with its checksum.
func seal(key string, value []byte) string {
	binary.BigEndian.PutUint32(value[len(value)-crc32.Size:], checksumOf([]byte(key), value))
	return string(value)
}

// checkValue returns the checksum.
func checkValue(kv *mvccpb.KeyValue) uint32 {
	end := len(kv.Value) - crc32.Size
	if end < 0 || binary.BigEndian.Uint32(kv.Value[end:]) != checksumOf(kv.Key, kv.Value) {
		log.Fatalf("%s has a wrong value at revision %d", kv.Key, kv.ModRevision)
	}
	return binary.BigEndian.Uint32(kv.Value[end:])
}

// checkEvent checks an update that must have at least `revision`. `seen` has the checksum of each key's last event.
func checkEvent(kv, previous *mvccpb.KeyValue, revision int64, seen map[string]uint32) {
	if kv.ModRevision < revision {
		log.Fatalf("the event of revision %d follows that of %d", kv.ModRevision, revision-1)
	}
	last, isSeen := seen[string(kv.Key)]
	seen[string(kv.Key)] = checkValue(kv)
	if previous == nil {
		// A compaction may have removed it. In runs with faults, others compact too.
		if kv.ModRevision > compacted.Load() && !mayFail.Load() {
			log.Fatalf("the event of revision %d has no previous value", kv.ModRevision)
		}
		return
	}
	checksum := checkValue(previous)
	if !bytes.Equal(previous.Key, kv.Key) || previous.Version+1 != kv.Version || (isSeen && checksum != last) {
		log.Fatalf("the event of revision %d has a wrong previous value", kv.ModRevision)
	}
}

// checkPage checks the pairs of a list at `revision`, from the key `from` on.
func checkPage(kvs []*mvccpb.KeyValue, from string, revision int64) {
	for i, kv := range kvs {
		checkValue(kv)
		if string(kv.Key) < from || (i > 0 && bytes.Compare(kvs[i-1].Key, kv.Key) >= 0) || kv.ModRevision > revision {
			log.Fatalf("%s of revision %d is misplaced in the list at revision %d", kv.Key, kv.ModRevision, revision)
		}
	}
}

func checkPodCount(count int) {
	if count != pods.count {
		log.Fatalf("a list has %d of %d pods", count, pods.count)
	}
}
