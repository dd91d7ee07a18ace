// Command generate writes the built-in time zone database. Its input is the file tzdata.zi of a
// release of the IANA database, as in the package tzdata of Debian. It needs the program zic.
//
//	go run ./internal/base/zones/generate /usr/share/zoneinfo/tzdata.zi internal/base/zones/zoneinfo.zip
package main

import (
	"fmt"
	"log"
	"os"
	"os/exec"

	"farm/internal/base/zones"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: generate TZDATA.ZI ZONEINFO.ZIP")
	}
	if err := generate(os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

func generate(source, target string) error {
	text, err := os.ReadFile(source)
	if err != nil {
		return err
	}
	var version string
	if _, err := fmt.Sscanf(string(text), "# version %s", &version); err != nil {
		return fmt.Errorf("%s does not begin with its version: %w", source, err)
	}
	dir, err := os.MkdirTemp("", "farm-zones-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if out, err := exec.Command("zic", "-b", "fat", "-d", dir, source).CombinedOutput(); err != nil {
		return fmt.Errorf("zic: %w: %s", err, out)
	}
	packed, err := zones.Pack(os.DirFS(dir), version)
	if err != nil {
		return err
	}
	return os.WriteFile(target, packed, 0o644)
}
