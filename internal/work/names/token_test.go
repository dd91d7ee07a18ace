package names

import "testing"

func TestNameOfTokenIsNoID(t *testing.T) {
	for _, name := range []string{"alice", "ci.nightly", "deadbeef", "ci.database"} {
		if CheckTokenFilter(name) == nil {
			t.Errorf("the name %q is accepted", name)
		}
		if err := CheckTokenFilter(name + ".00ab07f3"); err != nil {
			t.Errorf("the ID of %q: %v", name, err)
		}
	}
}
