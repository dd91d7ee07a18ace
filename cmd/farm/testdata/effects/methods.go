package effects

import (
	"errors"
	"farm"
	"fmt"
	"os"
	"time"
)

// prepare records the call outside farm, if the plan names a folder for that.
func (m *Member) prepare(plan, place string) int {
	folder := lookUp(plan, "calls")
	if folder == "" {
		return 0
	}
	names, _ := farm.Group()
	file, err := os.OpenFile(folder+"/"+names[0], os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o666)
	check(err)
	_, err = file.WriteString(place + "\n")
	check(errors.Join(err, file.Close()))
	return 0
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func (m *Member) post(to, method string, value int, options farm.Task) {
	farm.To(to).With(options).Send("Member."+method, value)
}

// causeOwn has the effects that cells lack.
func (m *Member) causeOwn(effect, self, lasting string) {
	switch effect {
	case "named-timer":
		farm.To(self).Named(fmt.Sprint("soon-", m.Hash)).After(20*time.Millisecond).Send((*Member).Add, m.Hash)
	case "far-timer":
		farm.To(self).Named("far").After(time.Hour).Send((*Member).Add, m.Hash)
	case "cancel-timer":
		farm.CancelTimer("far")
	case "request", "declined":
		farm.To(lasting).Reply((*Member).Answered).Send((*Member).Ask, m.Hash, effect == "declined")
	case "remove":
		farm.RemoveNamespace()
	case "file":
		check(os.WriteFile(fmt.Sprint("frame-", m.Hash), fmt.Append(nil, farm.Round()), 0o644))
	}
}

func (m *Member) Ask(value int, declines bool) (int, error) {
	m.Hear(value)
	if declines {
		return 0, errors.New("sold out")
	}
	return m.Hash, nil
}

func (m *Member) Answered(r farm.Reply[int]) {
	m.Trace = (m.Trace*16807 + r.Value) % 2147483647
	m.Tally += r.Value
	if r.Err != nil {
		m.Tally++
	}
}
