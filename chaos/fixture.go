package chaos

import (
	"bytes"
	"compress/gzip"
	"context"
	"embed"
	"fmt"

	"farm/internal/released"
)

// fixtures contains the data folders of single nodes, written by the oldest supported
// release, one for each log store. TestWriteFixture creates such archives. A new data format
// gets its own archives, next to these.
//
//go:embed testdata/*.tar.gz
var fixtures embed.FS

// unpack extracts an archive of testdata into a folder.
func unpack(name, dir string) error {
	b, err := fixtures.ReadFile("testdata/" + name + ".tar.gz")
	if err != nil {
		return err
	}
	z, err := gzip.NewReader(bytes.NewReader(b))
	if err != nil {
		return err
	}
	return released.Untar(z, dir)
}

// Each fixture contains a namespace with a function and a counter. fixtureTasks tasks have
// increased the counter. These tasks are past their retention period, so only package compat, which
// sets the clock, can check the finished tasks of a release.
const (
	fixtureNamespace = "kept"
	fixtureTasks     = 20
)

// checkFixture checks that the data of the fixture is complete and usable.
func (h *harness) checkFixture(ctx context.Context) error {
	client := h.client()
	n := 0
	if err := client.Namespace(fixtureNamespace).Get(ctx, "n", &n); err != nil || n != fixtureTasks {
		h.violate(promiseDurable, "in data of the oldest format, %s.n is %d (%v), want %d", fixtureNamespace, n, err, fixtureTasks)
	}
	info, err := client.Namespace(fixtureNamespace).Exec(ctx, "twice(n)")
	if err != nil || string(info.Value) != fmt.Sprint(2*fixtureTasks) {
		h.violate(promiseDurable, "in data of the oldest format, twice(n) is wrong: %v (%v)", info, err)
	}
	return nil
}
