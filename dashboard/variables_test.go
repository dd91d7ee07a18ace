package dashboard

import (
	"context"
	"errors"
	"strings"
	"testing"
)

func TestLongListsAreNotSplit(t *testing.T) {
	long := "[" + strings.Repeat("0,", maxElements) + "0]"
	if elementsOf([]byte(long)) != nil {
		t.Error("a long list was split")
	}
	if len(elementsOf([]byte(`["`+long+`",1]`))) != 2 {
		t.Error("a short list with many commas was not split")
	}
}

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
