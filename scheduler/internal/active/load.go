package active

import (
	"fmt"

	"farm/scheduler/record"
)

// loadEach calls load with each record that has a prefix, and stops at the first error.
func loadEach(rec record.Records, prefix string, load func([]byte) error) (err error) {
	rec.Scan(prefix, "", func(key string, value []byte) bool {
		if e := load(value); e != nil {
			err = fmt.Errorf("record %q: %w", key, e)
		}
		return err == nil
	})
	return err
}
