//go:build !linux

package chunkdir

import (
	"os"

	"farm/internal/chunk"
)

func writeSeal(*os.File, chunk.Seal) {}

func readSeal(*os.File) chunk.Seal { return chunk.Seal{} }
