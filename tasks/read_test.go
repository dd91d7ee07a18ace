package tasks

import (
	"errors"
	"testing"
	"time"

	"farm/api"
	"farm/internal/dev/faketime"
	"farm/tasks/internal/fake"
)

func TestTimeoutOfAReadNeedsNoLeader(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		silent := fake.Start(t, func(*fake.Node, *fake.Stream, *api.Call) *api.Reply { return nil })
		c := dialFake(t, Options{}, silent)
		read := Task{Namespace: "acct-7", Call: "Account.Total", Timeout: 2 * time.Second}
		began := time.Now()
		_, err := c.ReadObject(testContext(t), read)
		if took := time.Since(began); !errors.Is(err, ErrTimeout) || took != read.Timeout+readGrace {
			t.Errorf("the read ends after %v with %v", took, err)
		}
	})
}
