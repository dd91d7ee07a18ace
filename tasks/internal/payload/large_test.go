package payload

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"farm/internal/api"
	"farm/internal/chunk/bundle"
)

// The content decides, and not the size of the bundle.
func TestLargeBundlesNeedTheirWorkers(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a")
	for size, want := range map[int64][]string{1 << 30: nil, 1<<30 + 1: {"level:5"}} {
		if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, size)); err != nil {
			t.Fatal(err)
		}
		p, err := ScanParcel("data", []bundle.Source{{Name: "a", Path: path}}, false)
		if err != nil {
			t.Fatal(err)
		}
		msg := &api.Submit{Work: &api.Work{}}
		Attachments{Parcels: []*Parcel{p}}.AddTo(msg)
		if !slices.Equal(msg.Needs, want) {
			t.Errorf("%d bytes need %q", size, msg.Needs)
		}
	}
}
