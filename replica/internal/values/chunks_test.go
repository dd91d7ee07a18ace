package values

import (
	"errors"
	"testing"

	"farm/internal/api"
	"farm/internal/chunk/transfer"
	"farm/scheduler/record"
)

func TestOnlyFullUploadsAreWorthAWait(t *testing.T) {
	for full, want := range map[bool]api.Reason{true: api.Reason_UPLOADS_FULL, false: api.Reason_REASON_UNSPECIFIED} {
		err := uploadError(record.Result{Code: record.Limit, Full: full, Detail: "any words"})
		refused, ok := errors.AsType[*transfer.RefusedError](err)
		if !ok || refused.Err.Code != api.Code_LIMIT || refused.Err.Reason != want {
			t.Errorf("full is %v: got %v, want the reason %v", full, err, want)
		}
	}
}
