package tasks

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/testutil/faketime"
)

// The files are sparse, and the client must refuse them before it reads them.
func TestLargeFilesAreRefusedAtOnce(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		_, client := startStore(t)
		dir := t.TempDir()
		path := filepath.Join(dir, "big")
		if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, 16<<30+1)); err != nil {
			t.Fatal(err)
		}
		_, sharedErr := client.Submit(t.Context(), Task{Command: []string{"true"}, Shared: map[string]string{"big": path}})
		m := Map{Command: []string{"true"}, InputDir: dir, InputFiles: func(json.RawMessage) ([]string, error) { return []string{"big"}, nil }}
		_, inputErr := client.Map(m, Values([]int{1})).Submit(t.Context())
		for _, err := range []error{sharedErr, inputErr} {
			if !errors.Is(err, ErrLimit) || !strings.Contains(err.Error(), "more than 16384 MiB") {
				t.Error(err)
			}
		}
	})
}
