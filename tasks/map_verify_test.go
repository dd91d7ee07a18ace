package tasks

import (
	"errors"
	"strings"
	"testing"

	"farm/internal/testutil/faketime"
)

func TestVerifyChecksTheLastInput(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		s, c := startStore(t)
		rows := []map[string]int{{"to": 1}, {"to": 2}, {"cc": 3}}
		_, err := c.Map(Map{Command: []string{"mail", "{to}"}}, Values(rows)).Verify(testContext(t))
		if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "input 2") {
			t.Errorf("a wrong last input: %v", err)
		}
		s.with(func() {
			if s.opened || len(s.accepted) > 0 {
				t.Error("the farm has got some of this work")
			}
		})
	})
}
