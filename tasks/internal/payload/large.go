package payload

import (
	"slices"

	"farm/internal/api"
	"farm/internal/chunk/bundle"
	"farm/internal/work/kinds"
)

// IsLarge reports whether a parcel is a large bundle, which only a worker of kinds.LargeFilesLevel
// accepts. p can be nil.
func (p *Parcel) IsLarge() bool {
	switch {
	case p == nil:
		return false
	case p.List != nil:
		return p.List.IsLarge()
	}
	return p.Size > bundle.MaxSmallSize
}

// AskForSize adds the need for large bundles to a task if one of its parcels is large. The parcels
// can be nil.
func AskForSize(msg *api.Submit, parcels ...*Parcel) {
	if slices.ContainsFunc(parcels, (*Parcel).IsLarge) {
		msg.Needs = kinds.WithLevel(msg.Needs, kinds.LargeFilesLevel)
	}
}
