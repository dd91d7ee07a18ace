package farmtest

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"farm"
)

type Meter struct {
	N     int
	reads int `farm:"-"`
}

func (m *Meter) Add(n int) { m.N += n }

//farm:read
func (m Meter) Times(n int) int { return m.N * n }

//farm:read
func (m *Meter) Do(deed string) {
	m.reads++
	switch deed {
	case "write":
		m.N++
	case "send":
		farm.To("other").Send((*Meter).Add, 1)
	case "cancel":
		farm.CancelTimer("alarm")
	}
}

func TestRead(t *testing.T) {
	f := New(panicker{t}, &Meter{})
	if _, err := f.Read("m", (*Meter).Times, 2); !errors.Is(err, ErrNotFound) || Object[Meter](f, "m") != nil {
		t.Errorf("the read of a missing object ends with %v", err)
	}
	f.Call("m", (*Meter).Add, 3)
	f.Read("m", (*Meter).Do, "nothing")
	expectFailure := func(want string, method, argument any) {
		defer func() {
			if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
				t.Errorf("the test fails with %q, want %q", got, want)
			}
		}()
		f.Read("m", method, argument)
	}
	expectFailure("is not marked", (*Meter).Add, 0)
	expectFailure("changed the field N", (*Meter).Do, "write")
	expectFailure("sent a message", (*Meter).Do, "send")
	expectFailure("cancelled a timer", (*Meter).Do, "cancel")
	if got, err := f.Read("m", (*Meter).Times, 2); got != 6 || len(f.Waiting()) > 0 {
		t.Errorf("the read returns %v, %v, and %v wait", got, err, f.Waiting())
	}
}
