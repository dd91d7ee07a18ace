package chunkdir

import (
	"os"

	"golang.org/x/sys/unix"

	"farm/internal/chunk"
)

// checksumAttribute is the extended attribute with the checksum of a file.
const checksumAttribute = "user.farm.seal"

func writeChecksum(f *os.File, sum chunk.Checksum) {
	if sum != (chunk.Checksum{}) {
		_ = unix.Fsetxattr(int(f.Fd()), checksumAttribute, sum[:], 0) // readers hash a file without a checksum
	}
}

func readChecksum(f *os.File) (sum chunk.Checksum) {
	_, _ = unix.Fgetxattr(int(f.Fd()), checksumAttribute, sum[:]) // the checksum stays zero after an error
	return sum
}
