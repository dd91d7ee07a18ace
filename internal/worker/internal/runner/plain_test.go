package runner

import (
	"testing"

	"farm/internal/api"
	"farm/internal/work/kinds"
)

func TestWhatAWorkerWithoutTheSandboxAdmits(t *testing.T) {
	const alice = "alice.3f9a12c4"
	for _, c := range []struct {
		plain *Plain
		by    string
		grant string
		want  bool
	}{
		{nil, "", "grant:read:in", true},
		{&Plain{}, alice, "grant:write:out", true},
		{&Plain{}, alice, "grant:read:out", false},
		{&Plain{}, "", "grant:network", false},
		{&Plain{Owner: "alice"}, alice, "grant:network", true},
		{&Plain{Owner: alice}, alice, "grant:network", true},
		{&Plain{Owner: "alice"}, "alice.b.3f9a12c4", "grant:network", false},
		{&Plain{Owner: "alice"}, "bob.3f9a12c4", "grant:network", false},
		{&Plain{Owner: alice}, "alice.00000000", "grant:network", false},
		{&Plain{Owner: alice}, alice + kinds.OutsiderSuffix, "grant:network", false},
		{&Plain{Owner: "alice"}, alice + kinds.OutsiderSuffix, "grant:network", false},
		{&Plain{}, alice + kinds.OutsiderSuffix, "grant:network", true},
		{&Plain{Owner: alice}, alice + ".00000000", "grant:network", false},
	} {
		err := c.plain.Admit(&api.Assign{By: c.by, Grants: []string{c.grant}})
		if (err == nil) != c.want || (err != nil && classify(err) != lasting) {
			t.Errorf("%+v, %s, %s: %v", c.plain, c.by, c.grant, err)
		}
	}
}
