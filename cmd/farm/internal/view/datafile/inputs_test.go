package datafile

import (
	"os"
	"strings"
	"testing"

	"farm/cmd/farm/internal/view/console"
)

// "farm map --in data >>data" would read its own results forever.
func TestInputIsNotStandardOutput(t *testing.T) {
	t.Chdir(t.TempDir())
	os.WriteFile("other", []byte("1\n"), 0o600)
	out, err := os.Create("data")
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	o := &Reader{Streams: &console.Streams{Out: out}}
	o.Streams.ReportFailedWrites(func(error) {})
	if _, err := o.checkInput("data"); err == nil || !strings.Contains(err.Error(), "both the input and standard output") {
		t.Errorf("%v", err)
	}
	if regular, err := o.checkInput("other"); err != nil || !regular {
		t.Errorf("another file: %v, %v", regular, err)
	}
}
