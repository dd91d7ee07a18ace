package gobuild

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// senders has a comment in each line with a finding. The test adds the lines with errors in a
// second round.
const senders = `package shop

import (
	"context"
	"io/fs"
	"os"
	"time"

	"example.com/m/seats"
	f "farm"
)

type Cents int64

type Order struct{ seats.Seat }

func (*Order) Pay(ctx context.Context, n Cents, at time.Time) error { return nil }
func (*Order) Sum(n ...float64)                                     {}
func (*Order) Stat(fs.FileMode, *os.Process)                        {}
func (*Order) Reserved(r f.Reply[int], seat string)                 {}
func (*Order) Done(context.Context, f.Reply[struct{}])              {}

func (o *Order) Run(n int, v any, list []any, name string) {
	m := f.To("a")
	m.Send((*Order).Pay, 5, time.Now())
	m.Send((*Order).Pay, v, v)
	m.Send((*Order).Pay, list...)
	m.Send((*Order).Sum, 1, 2.5)
	m.Send((*Order).Stat, os.ModeDir, nil)
	m.Send(name, 1)
	m.Reply((*Order).Reserved, "a").After(1).Send((*seats.Seat).Reserve, name)
	m.Reply((*Order).Done).Send((*seats.Seat).Reserve, name)
	f.Send("a", "Order.Pay", n, "2027-01-01T00:00:00Z")
	f.Send("a", "Other.Pay")
	f.Send("a", "cell", 1)

	f.Send("a", "Order.Pay", n)                           // warning: is 1, but the method takes 2
	f.Send("a", "Order.Pya")                              // warning: no method Order.Pya
	f.Send("a", "Order.Sum", name)                        // warning: argument 1 has the type string
	m.Send("Order.Sum", []float64{1})                     // warning: has the type []float64

	m.Send((*Order).Pay, 5)                           // error: is 1, but the method takes 2
	m.Send((*Order).Pay, n, time.Now())               // error: the type int, but the method takes Cents
	m.Send((*Order).Pay, 0.5, time.Now())             // error: the type float64
	m.Send((*Order).Pay, 5, time.Now().Unix())        // error: argument 2 has the type int64
	m.Send((*seats.Seat).Reserve, nil)                // error: the method takes string
	m.Send(o.Sum)                                     // error: the method of one value
	m.Send((*Order).Reserve, "a")                     // error: declares itself
	m.Send((*Order).Done)                             // error: only the reply
	m.Reply((*Order).Sum).Send(name)                  // error: needs a farm.Reply
	m.Reply((*Order).Reserved).Send(name)             // error: is 0, but the method takes 1
	m.Reply((*Order).Reserved, "a").Send((*Order).Sum) // error: must take a farm.Reply[struct{}]
	m.After(time.Hour)                                // error: is not used
}
`

func loadSenders(t *testing.T, source string) *Package {
	t.Helper()
	const seats = "package seats\n\ntype Seat struct{}\n\nfunc (*Seat) Reserve(string) (int, error) { return 0, nil }\n"
	return load(t, tree{"go.mod": goMod, "shop.go": source, "seats/seats.go": seats}.write(t, t.TempDir()))
}

func wantFindings(t *testing.T, kind string, found []string) {
	t.Helper()
	if want := strings.Count(senders, "// "+kind); len(found) != want {
		t.Fatalf("want %d findings, got\n%s", want, strings.Join(found, "\n"))
	}
	for i, line := range strings.Split(senders, "\n") {
		if _, want, isMarked := strings.Cut(line, "// "+kind+": "); isMarked {
			wantParts(t, found[0], fmt.Sprintf("shop.go:%d:", i+1), want)
			found = found[1:]
		}
	}
}

func TestMessagesAreChecked(t *testing.T) {
	tier.Nightly(t)
	valid := regexp.MustCompile(`.*// error.*`).ReplaceAllString(senders, "")
	found, err := loadSenders(t, valid).CheckMessages(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if !found.HasBindings {
		t.Error("the check has missed the replies")
	}
	wantFindings(t, "warning", found.Warnings)

	_, err = loadSenders(t, senders).Build(t.Context(), []string{hostArch})
	wantFindings(t, "error", strings.Split(fmt.Sprint(err), "\n"))
}
