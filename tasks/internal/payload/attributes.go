package payload

import (
	"slices"

	"farm/internal/api"
	"farm/internal/work/kinds"
)

// The attributes of files are their modes and the order of their times. Only the second format of
// bundles has them, so such a task needs a worker of kinds.AttributesLevel.

// NeedAttributes marks a task whose bundles have the modes of their files.
func NeedAttributes(msg *api.Submit) {
	msg.Needs = kinds.WithLevel(msg.Needs, kinds.AttributesLevel)
}

// HasAttributes reports whether a parcel is a bundle of the second format. p can be nil.
func (p *Parcel) HasAttributes() bool { return p != nil && p.List != nil && p.List.HasAttributes() }

// HasAttributes reports whether the shared files are a bundle of the second format.
func (a Attachments) HasAttributes() bool {
	return slices.ContainsFunc(a.Parcels, (*Parcel).HasAttributes)
}

// AskForAttributes adds to a submission with these attachments what it needs for its attributes.
func (a Attachments) AskForAttributes(msg *api.Submit) {
	msg.Work.FileAttributes = a.attributes
	if a.HasAttributes() {
		NeedAttributes(msg)
	}
}
