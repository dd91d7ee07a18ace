package gotypes

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestKeyThatAnotherProcessWouldMissIsRefused(t *testing.T) {
	type site struct{ PerDay map[time.Time]int }
	day := time.Unix(0, 0).In(time.FixedZone("Call", 60))
	if _, err := storeFields(site{map[time.Time]int{day: 1}}); !strings.Contains(fmt.Sprint(err), "use UTC()") {
		t.Errorf("the error is %v", err)
	}
	if got := move(t, site{map[time.Time]int{day.UTC(): 1}}).PerDay[day.UTC()]; got != 1 {
		t.Errorf("a look-up with UTC finds %d", got)
	}
}
