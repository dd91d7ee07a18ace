package view

import (
	"context"
	"fmt"

	"farm/internal/work/kinds"
	"farm/tasks"
)

// CheckKeyHolder returns an error if the result of the task that holds the unique key of t must not be shown as the
// result of t.
func CheckKeyHolder(ctx context.Context, holder *tasks.Submitted, t *tasks.Task) error {
	i, err := holder.Get(ctx)
	if err != nil {
		return err
	}
	if text := kinds.OtherHolder(t.Unique.Key, t.Handler, i.ID, i.Handler); text != "" {
		return fmt.Errorf("%w: %s", tasks.ErrConflict, text)
	}
	return nil
}
