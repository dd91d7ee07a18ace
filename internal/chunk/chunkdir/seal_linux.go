package chunkdir

import (
	"os"

	"golang.org/x/sys/unix"

	"farm/internal/chunk"
)

// sealAttribute is the extended attribute with the seal of a file.
const sealAttribute = "user.farm.seal"

func writeSeal(f *os.File, s chunk.Seal) {
	if s != (chunk.Seal{}) {
		_ = unix.Fsetxattr(int(f.Fd()), sealAttribute, s[:], 0) // readers hash a file without a seal
	}
}

func readSeal(f *os.File) (s chunk.Seal) {
	_, _ = unix.Fgetxattr(int(f.Fd()), sealAttribute, s[:]) // the seal stays zero after an error
	return s
}
