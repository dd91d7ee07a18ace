package scheduler

// A reference to a chunk that does not exist is a panic, which stops every node. A rule usually
// checks its values together with the rest of its command. But it may check another copy than the
// one that it stores. For example, a schedule brings a program for amd64 and arm64 to a namespace
// that is deployed for amd64. Its tasks will run the deployed code, so they pass without a program,
// yet the schedule holds its own. The column "holds" of a command's row (rules.go) names such values,
// and Step checks them here.

// canHold checks the programs and files that a command will hold. o can be nil.
func (b *blobStore) canHold(o *TaskOptions, level uint64) Result {
	if o.attached() == nil {
		return Result{Code: OK}
	}
	if level >= admittedValues {
		return b.admitAttachments(o.Attached, o.workKind(), &newFiles{}, level)
	}
	// Earlier releases accept any value whose chunks exist. A missing chunk needs no level, because
	// they panic there, and so no node has applied that entry in another way.
	for _, m := range o.Attached.Manifests() {
		if r := b.chunks.manifestExists(m, "the program or the files"); r.Code == Missing {
			return r
		}
	}
	return Result{Code: OK}
}
