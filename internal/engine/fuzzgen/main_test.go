package fuzzgen_test

import (
	"testing"

	"farm/internal/base/wire/changes"
)

func TestMain(m *testing.M) {
	changes.Verify()
	m.Run()
}
