package leases

import (
	"maps"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/api"
	"farm/internal/wire/bulk"
	"farm/scheduler"
)

func TestMessagesBorrowTheArgumentsOfTheirLoop(t *testing.T) {
	type args = map[string]string
	body := func(call string, a args) []byte {
		b, err := proto.Marshal(&api.Work{Call: call, Args: a})
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	var l loopArgs
	for _, c := range []struct{ loop, own, want args }{
		{loop: args{"dt": "1", "n": "2"}, want: args{"dt": "1", "n": "2"}},
		{loop: args{"dt": "3", "n": "2"}, own: args{"n": "own"}, want: args{"dt": "3", "n": "own"}},
		{own: args{"n": "own"}, want: args{"n": "own"}},
	} {
		var got api.Work
		err := bulk.Unmarshal(l.lend(&scheduler.Submit{Body: body("Round", c.loop)}, body("Halo", c.own)), &got)
		if err != nil || got.Call != "Halo" || !maps.Equal(got.Args, c.want) {
			t.Errorf("the message is %v (%v), want the arguments %v", &got, err, c.want)
		}
	}
}
