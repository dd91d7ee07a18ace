package advice

import (
	"errors"
	"fmt"
	"testing"
)

func TestSplit(t *testing.T) {
	cause := errors.New(`no file "a; b"`)
	err := Add(cause, "create it; or leave it out")
	if !errors.Is(err, cause) {
		t.Error("the error does not wrap its cause")
	}
	for _, c := range []struct {
		err           error
		cause, advice string
	}{
		{cause, `no file "a; b"`, ""},
		{err, `no file "a; b"`, "create it; or leave it out"},
		{fmt.Errorf("input: %w", err), `input: no file "a; b"`, "create it; or leave it out"},
		{fmt.Errorf("%w (twice)", err), `no file "a; b"; create it; or leave it out (twice)`, ""},
	} {
		cause, advice := Split(c.err)
		if cause != c.cause || advice != c.advice || Join(cause, advice) != c.err.Error() {
			t.Errorf("%v: cause %q, advice %q", c.err, cause, advice)
		}
	}
}
