//go:build !linux

package chunkdir

import (
	"os"

	"farm/internal/chunk"
)

func writeChecksum(*os.File, chunk.Checksum) {}

func readChecksum(*os.File) chunk.Checksum { return chunk.Checksum{} }
