// Command gen writes the data files of package typeinfo, whose documentation describes the format.
// It needs the Go toolchain.
package main

import (
	"log"
	"os"

	"farm/internal/engine/typeinfo/gen/blob"
	"farm/internal/engine/typeinfo/packages"
)

func main() {
	for file, list := range map[string][]string{"std.bin": packages.Allowed, "gonum.bin": packages.Gonum} {
		b, err := blob.Make(list)
		if err != nil {
			log.Fatal(err)
		}
		if err := os.WriteFile(file, b, 0o644); err != nil {
			log.Fatal(err)
		}
	}
}
