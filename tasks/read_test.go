package tasks

import (
	"errors"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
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

func TestReadTellsAMissingMethodFromAMissingObject(t *testing.T) {
	for reason, lacksMethod := range map[api.Reason]bool{api.Reason_NO_METHOD: true, api.Reason_REASON_UNSPECIFIED: false} {
		faketime.Test(t, func(t *testing.T) {
			node := fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
				if c.GetStatus() != nil {
					return fake.Default(n, st, c)
				}
				return &api.Reply{Error: &api.Error{Code: api.Code_NOT_FOUND, Reason: reason, Message: "any words"}}
			})
			_, err := dialFake(t, Options{}, node).ReadObject(testContext(t), Task{Namespace: "a", Call: "A.B"})
			if !errors.Is(err, ErrNotFound) || errors.Is(err, ErrNoMethod) != lacksMethod {
				t.Errorf("%v matches ErrNoMethod: %v", err, !lacksMethod)
			}
		})
	}
}
