package credential

import (
	"path/filepath"
	"testing"
)

// Two machines with a shared home run the farms of two folders on the same ports.
func TestEachFolderFindsTheTokenOfItsOwnFarm(t *testing.T) {
	unsetenv(t, TokenVariable, FileVariable)
	t.Setenv("FARM_CONFIG_DIR", t.TempDir())
	addrs := []string{"127.0.0.1:7401"}
	tokens := map[string]Token{t.TempDir(): NewFounder(), t.TempDir(): NewFounder()}
	for project, token := range tokens {
		t.Cleanup(Announce(token, filepath.Join(project, ".farm"), addrs))
	}
	for project, want := range tokens {
		t.Chdir(project)
		if got := must(Find(addrs)); *got != want {
			t.Errorf("%s gets the token of the other farm", project)
		}
	}
}
