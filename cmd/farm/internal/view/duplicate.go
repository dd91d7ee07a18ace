package view

import (
	"context"
	"fmt"

	"farm/internal/work/kinds"
	"farm/tasks"
)

// CheckKeyOwner checks a submission t whose unique key is held by another task, the owner. It
// returns a conflict if the owner has another handler, because its result must then not be shown as
// the result of t.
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
