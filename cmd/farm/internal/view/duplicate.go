package view

import (
	"context"
	"fmt"

	"farm/internal/work/kinds"
	"farm/tasks"
)

// CheckKeyOwner checks a submission t that has created no task, because another task, the owner,
// holds its unique key. It returns a conflict if the owner has another handler, because the result
// of the owner must then not be shown as the result of t.
func CheckKeyOwner(ctx context.Context, owner *tasks.Submitted, t *tasks.Task) error {
	info, err := owner.Get(ctx)
	if err != nil {
		return err
	}
	if text := kinds.OtherOwner(t.Unique.Key, t.Handler, info.ID, info.Handler); text != "" {
		return fmt.Errorf("%w: %s", tasks.ErrConflict, text)
	}
	return nil
}
