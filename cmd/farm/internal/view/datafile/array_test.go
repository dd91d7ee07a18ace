package datafile

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"farm/cmd/farm/internal/view/console"
	"farm/tasks"
)

// npyFile returns a .npy file with elements of the type uint8.
func npyFile(shape, elements string) string {
	header := "{'descr': '|u1', 'fortran_order': False, 'shape': " + shape + ", }\n"
	return fmt.Sprintf("\x93NUMPY\x01\x00%c\x00%s%s", len(header), header, elements)
}

func arrayReader(t *testing.T, stdin io.Reader, paths ...string) *Reader {
	o := &Reader{Streams: &console.Streams{In: stdin, Out: io.Discard, Err: io.Discard}, Paths: paths}
	o.MaxRecord = 1 << 10
	if err := o.Configure("set", Settings{}); err != nil {
		t.Fatal(err)
	}
	return o
}

func TestReadArray(t *testing.T) {
	t.Chdir(t.TempDir())
	pair := npyFile("(1, 2)", "\x01\x02")
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	io.WriteString(w, pair)
	w.Close()
	for name, content := range map[string]string{
		"a.npy": pair, "no-extension": pair, "a.npy.gz": packed.String(), "cut.npy.gz": packed.String()[:packed.Len()-1], "empty.npy": "",
		"wide.npy": npyFile("(1, 3)", "123"), "single.npy": npyFile("()", "1"), "large.npy": npyFile("(101,)", ""), "a.json": "[1]",
	} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for paths, want := range map[string]string{
		"a.npy":                      "[[1 2]]",
		"no-extension":               "[[1 2]]",
		"- a.npy a.npy.gz":           "[[1 2] [1 2] [1 2]]",
		"cut.npy.gz":                 "cut.npy.gz: the gzip file is not complete",
		"empty.npy":                  "empty.npy: it is cut off",
		"a.npy wide.npy":             "wide.npy has an array of the shape (1, 3)",
		"single.npy single.npy":      "its rows cannot follow",
		"a.npy a.json":               "a.json: it is not a .npy file",
		"large.npy":                  tasks.ErrLimit.Error(),
		strings.Repeat("a.npy ", 51): tasks.ErrLimit.Error(),
	} {
		array, err := arrayReader(t, strings.NewReader(pair), strings.Fields(paths)...).ReadArray(t.Context(), 100)
		got := fmt.Sprint(err)
		if array != nil {
			got = fmt.Sprint(array.Value)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", paths, got, want)
		}
	}
}

// The look for an array takes nothing from other input. Early releases wrote JSON Lines under any
// name.
func TestReadArrayLeavesOtherFormats(t *testing.T) {
	t.Chdir(t.TempDir())
	os.WriteFile("old.npy", []byte("1\n2\n"), 0o600)
	redirected, err := os.Open("old.npy")
	if err != nil {
		t.Fatal(err)
	}
	defer redirected.Close()
	for _, o := range []*Reader{arrayReader(t, nil, "old.npy"), arrayReader(t, redirected, "-"), arrayReader(t, strings.NewReader("1\n2\n"), "-")} {
		if array, err := o.ReadArray(t.Context(), 100); array != nil || err != nil {
			t.Fatalf("got %v and %v", array, err)
		}
		if list, err := o.Sequence(t.Context(), 100); err != nil || string(Array(list)) != "[1,2]" {
			t.Errorf("got %s and %v", list, err)
		}
	}
}

func TestReadArrayEndsWithItsContext(t *testing.T) {
	silent, other := io.Pipe()
	defer other.Close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := arrayReader(t, silent, "-").ReadArray(ctx, 100); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
