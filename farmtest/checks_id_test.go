package farmtest

import (
	"fmt"
	"strings"
	"testing"

	"farm"
)

func TestRepeatedIDNeedsTheSameWork(t *testing.T) {
	f := New(panicker{t}, &Cart{}, &Seat{})
	reserve := func(owner string) {
		do(f, func(*Cart) error {
			farm.To("seat").With(farm.Task{ID: "once"}).Send((*Seat).Reserve, owner)
			return nil
		})
	}
	reserve("a")
	reserve("a")
	wantEqual(t, "owners", Object[Seat](f, "seat").Owners, []string{"a"})
	defer func() {
		if text := fmt.Sprint(recover()); !strings.Contains(text, "task once exists with other") {
			t.Errorf("the test ends with %s", text)
		}
	}()
	reserve("b")
}
