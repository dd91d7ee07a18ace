package bundle

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"farm/internal/testutil/seeds"
)

func packed(t *testing.T, scan func(...Source) (*List, error), dir string) []byte {
	t.Helper()
	l, err := scan(Source{Path: dir, Name: "."})
	must(t, err)
	var b bytes.Buffer
	if n, err := l.WriteTo(&b); err != nil || n != l.Size() || l.HasAttributes() != bytes.HasPrefix(b.Bytes(), []byte(secondMagic)) {
		t.Fatalf("%d of %d bytes: %.20q, %v", n, l.Size(), b.Bytes(), err)
	}
	return b.Bytes()
}

// Modes and the order of times survive, and nothing else of the times is in a bundle.
func TestAttributesSurvive(t *testing.T) {
	for seed := range seeds.Range(10, 40) {
		random, from, to := rand.New(rand.NewPCG(seed, 42)), t.TempDir(), t.TempDir()
		modes, ages := make([]fs.FileMode, 1+random.IntN(5)), make([]int64, 5)
		date := func(start, step int64) {
			for i := range modes {
				must(t, os.Chtimes(filepath.Join(from, fmt.Sprint(i)), time.Time{}, time.Unix(start+step*ages[i], 0)))
			}
		}
		for i := range modes {
			modes[i], ages[i] = []fs.FileMode{0o600, 0o444, 0o664, 0o700, 0o775, 0o645}[random.IntN(6)], random.Int64N(4)
			path := filepath.Join(from, fmt.Sprint(i))
			must(t, os.WriteFile(path, []byte(path), 0o600), os.Chmod(path, modes[i]))
		}
		date(1e9, 1)
		first := packed(t, ScanWithAttributes, from)
		date(2e9, 1000)
		if !bytes.Equal(first, packed(t, ScanWithAttributes, from)) {
			t.Errorf("seed %d: other times in the same order have changed the bundle", seed)
		}
		r, err := NewReader(bytes.NewReader(first))
		must(t, err)
		d, err := OpenOutDir(to)
		must(t, err)
		must(t, d.Write(Origin{}, r), d.Close())
		var got []fs.FileInfo
		for i, mode := range modes {
			info, err := os.Stat(filepath.Join(to, fmt.Sprint(i)))
			must(t, err)
			for j, other := range got {
				if info.ModTime().Compare(other.ModTime()) != cmp.Compare(ages[i], ages[j]) {
					t.Errorf("seed %d: the files %d and %d have another order", seed, i, j)
				}
			}
			got = append(got, info)
			if info.Mode() != mode {
				t.Errorf("seed %d: the mode %v has become %v", seed, mode, info.Mode())
			}
		}
	}
}

// A bundle has the released format unless it needs the second one, so that a set of files has one
// bundle.
func TestUsualFileHasTheFirstFormat(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(dir+"/a", []byte("x"), 0o600), os.Chmod(dir+"/a", 0o644))
	const entry = "\x00\x00\x00\x01" + "\x00" + "\x00\x00\x00\x00\x00\x00\x00\x01" + "\x00\x01a"
	if got := packed(t, ScanWithAttributes, dir); string(got) != "farmfiles1"+entry+"x" {
		t.Errorf("%q", got)
	}
	must(t, os.Chmod(dir+"/a", 0o600))
	if first, second := packed(t, Scan, dir), packed(t, ScanWithAttributes, dir); string(first) != "farmfiles1"+entry+"x" || string(second) != "farmfiles2"+entry+"\x01\x80\x00\x00\x00\x00x" {
		t.Errorf("%q and %q", first, second)
	}
	// No attributes, the bit for the user ID, an executable mode, an unreadable one, and too high a
	// rank.
	for _, attributes := range []string{"\x00\x00\x00\x00\x00\x00", "\x09\x80\x00\x00\x00\x00", "\x01\xc0\x00\x00\x00\x00", "\x00\x80\x00\x00\x00\x00", "\x00\x00\xff\xff\xff\xff"} {
		if _, err := NewReader(bytes.NewReader([]byte("farmfiles2" + entry + attributes + "x"))); !errors.Is(err, ErrInvalid) {
			t.Errorf("%q: %v", attributes, err)
		}
	}
}
