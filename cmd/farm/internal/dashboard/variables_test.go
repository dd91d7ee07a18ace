package dashboard

import (
	"context"
	"errors"
	"testing"
)

func TestValuesWaitForTheirTurn(t *testing.T) {
	for range maxOpenValues {
		t.Cleanup(must(reserveValue(t.Context()))(t))
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, page := valuePage(ctx, &visit{})
	if _, picture := loadPicture(ctx, &visit{}); !errors.Is(page, context.Canceled) || !errors.Is(picture, context.Canceled) {
		t.Errorf("page: %v, picture: %v", page, picture)
	}
}
