package trouble

import (
	"cmp"
	"fmt"
	"slices"
)

// Caller is a token with the role call. A service holds it, so no person sees its expiry coming.
type Caller struct {
	Token   string
	Expires int64
}

// callers adds one problem for all tokens of callers that expire soon, because there can be thousands.
func (f *finder) callers() {
	var ending []Caller
	for _, c := range f.Callers {
		if c.Expires > f.Now && f.soon(c.Expires) {
			ending = append(ending, c)
		}
	}
	if len(ending) == 0 {
		return
	}
	first := slices.MinFunc(ending, func(a, b Caller) int { return cmp.Compare(a.Expires, b.Expires) })
	remedy := `give its clients a new token, and then use "farm token remove ` + first.Token + `"`
	p := f.add(Token, first.Token, remedy, "the calls with token %s stop when it expires at %s", first.Token, date(first.Expires))
	if len(ending) > 1 {
		p.Message += fmt.Sprintf("; it is the first of %d such tokens", len(ending))
	}
}
