package named

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"farm/internal/api"
)

// No path has a value or a piece of it, but a client with the same variables finds the real files
// again.
func TestHideValues(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	os.Mkdir("vault", 0o700)
	os.WriteFile("vault/a.txt", nil, 0o600)
	env := []string{"DATA=vault/", "DB=pg://ann:hunter2@db.example/shop", "KEY=sk-live-1234", "PAIR=alpha omega", "SEED=1"}
	const line = `tool $DATA/a.txt run1.txt --seed $SEED -k$KEY ${KEY#sk-} "Bearer $KEY" "--db=$DB/x?a=b" $PAIR`
	f := NewFinder(Job{Line: line, Env: env, Here: true})
	s := &api.Submit{Work: &api.Work{Argv: []string{"sh", "-c", line}, Env: env}}
	if err := f.Describe(t.Context(), s, line, nil); err != nil {
		t.Fatal(err)
	}
	paths := func() (all string) {
		for _, file := range s.Work.Named {
			all += fmt.Sprintf("%q ", file.Path)
		}
		return all
	}
	before := paths()
	HideValues(s.Work)
	for _, secret := range []string{"vault", "hunter2", "live", "234", "alpha", "omega"} {
		if !strings.Contains(before, secret) || strings.Contains(paths(), secret) {
			t.Errorf("%s must be in %s, but not in %s", secret, before, paths())
		}
	}
	f.restoreValues(s.Work.Named)
	if got := paths(); !strings.Contains(got, `"vault/a.txt" "run1.txt"`) {
		t.Errorf("restored %s", got)
	}
}
