package worker

import (
	"hash/fnv"
	"os"
)

// hostHash returns a number that is equal for all workers of this machine.
func hostHash() uint64 {
	name, _ := os.Hostname() // without a name, all machines count as one
	h := fnv.New64a()
	h.Write([]byte(name))
	return h.Sum64()
}
