package apiconv

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/base/cron"
	"farm/scheduler/record"
)

// plusOne is a zone file for a zone that is always one hour ahead of UTC.
var plusOne = "TZif" + strings.Repeat("\x00", 32) + "\x00\x00\x00\x01\x00\x00\x00\x04" + "\x00\x00\x0e\x10\x00\x00" + "CET\x00"

func TestOnlyStoredSchedulesHaveZonesOfOneMachine(t *testing.T) {
	database := t.TempDir()
	t.Setenv("ZONEINFO", database)
	const portable = "Europe/Newtown" // of a database that is newer than the built-in one
	for _, zone := range []string{portable, "localtime", "posixrules", "posix/Europe/Berlin", "right/Europe/Berlin"} {
		path := filepath.Join(database, zone)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(plusOne), 0o600)); err != nil {
			t.Fatal(err)
		}
		q := &api.PutSchedule{Replace: true, Schedule: &api.Schedule{Name: "n", Spec: "0 3 * * *", Zone: zone, Task: &api.Submit{Work: &api.Work{Source: "1"}}}}
		for _, old := range []*record.Schedule{nil, {Task: &record.Submit{}}} {
			if _, err := putSchedule(q, old, 1); errors.Is(err, cron.ErrZone) == (zone == portable) {
				t.Errorf("%s as a new zone: %v", zone, err)
			}
		}
		stored := &record.Schedule{Spec: "0 3 * * *", Zone: zone, Task: &record.Submit{}}
		if c, err := putSchedule(q, stored, 1); err != nil || c.Next != int64(2*time.Hour) {
			t.Errorf("replace a schedule in %s: %+v, %v", zone, c, err)
		}
		if c, err := changeSchedule(&api.ChangeSchedule{Change: "resume"}, stored, 1); err != nil || c.Next != int64(2*time.Hour) {
			t.Errorf("resume a schedule in %s: %+v, %v", zone, c, err)
		}
	}
	for _, zone := range []string{"./localtime", "Europe//Berlin"} {
		if cron.CheckNewZone(zone) == nil {
			t.Errorf("%s is accepted", zone)
		}
	}
}
