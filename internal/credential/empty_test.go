package credential

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// unsetenv removes environment variables until the test ends.
func unsetenv(t *testing.T, names ...string) {
	for _, name := range names {
		t.Setenv(name, "")
		os.Unsetenv(name)
	}
}

func TestEmptyVariableSelectsNoOtherToken(t *testing.T) {
	t.Setenv(ConfigVariable, t.TempDir())
	login, local, open := []string{"127.0.0.1:1"}, []string{"127.0.0.1:2"}, []string{"127.0.0.1:3"}
	admin, limited, file := NewFounder(), NewFounder(), filepath.Join(t.TempDir(), "token")
	must(SaveLogin(admin, login))
	defer Announce(admin, t.TempDir(), local)()
	refuses := func(addrs []string, variable string) {
		t.Helper()
		if token, err := Find(addrs); token != nil || err == nil || !strings.HasPrefix(err.Error(), variable+" is set but empty") {
			t.Errorf("empty %s at %s: found a token: %v; error: %v", variable, addrs, token != nil, err)
		}
	}
	for _, variable := range []string{TokenVariable, FileVariable} {
		unsetenv(t, TokenVariable, FileVariable)
		t.Setenv(variable, "")
		refuses(login, variable)
		refuses(local, variable)
		if token, err := Find(open); token != nil || err != nil {
			t.Errorf("empty %s at an open farm: %v", variable, err)
		}
	}
	t.Setenv(TokenVariable, limited.Text())
	if *must(Find(login)) != limited {
		t.Error("an empty file name hides the token")
	}
	if err := WriteFile(file, admin); err != nil {
		t.Fatal(err)
	}
	t.Setenv(TokenVariable, "")
	t.Setenv(FileVariable, file)
	refuses(open, TokenVariable)
}
