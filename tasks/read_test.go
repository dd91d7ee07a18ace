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

// Release 0.9 has written these messages, and states no reason.
func TestReadTellsAMissingMethodFromAMissingObjectOnOlderNodes(t *testing.T) {
	for message, lacksMethod := range map[string]bool{
		`namespace a has no deployment: use "farm deploy"`:                                          true,
		`version 1 of the deployment a has no method A.B: "farm deployment show" lists the methods`: true,
		"there is no object a": false,
	} {
		faketime.Test(t, func(t *testing.T) {
			node := fake.Start(t, func(_ *fake.Node, _ *fake.Stream, c *api.Call) *api.Reply {
				if c.GetStatus() != nil {
					return &api.Reply{Result: &api.Reply_Status{Status: &api.Status{Level: 9}}}
				}
				return fake.Failure(api.Code_NOT_FOUND, message)
			})
			_, err := dialFake(t, Options{}, node).ReadObject(testContext(t), Task{Namespace: "a", Call: "A.B"})
			if !errors.Is(err, ErrNotFound) || errors.Is(err, ErrNoMethod) != lacksMethod {
				t.Errorf("%v matches ErrNoMethod: %v", err, !lacksMethod)
			}
		})
	}
}
