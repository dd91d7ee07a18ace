package record

import "testing"

// The state stores refusals as causes and problems. Go 1.27 prints the character, and Go 1.26
// escapes it.
func TestRefusalDoesNotDependOnGoVersion(t *testing.T) {
	if got, want := Refuse(Invalid, "%q", "é\U0001FA89").Detail, `"é\U0001fa89"`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
