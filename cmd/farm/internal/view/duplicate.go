package view

import (
	"context"
	"fmt"

	"farm/internal/work/kinds"
	"farm/tasks"
)

// CheckKeyOwner returns an error if the result of the task that holds the unique key of t must not
// be shown as the result of t.
func CheckKeyOwner(ctx context.Context, owner *tasks.Submitted, t *tasks.Task) error {
	i, err := owner.Get(ctx)
	if err != nil {
		return err
	}
	if text := kinds.OtherOwner(t.Unique.Key, t.Handler, i.ID, i.Handler); text != "" {
		return fmt.Errorf("%w: %s", tasks.ErrConflict, text)
	}
	return nil
}
