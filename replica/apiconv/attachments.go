package apiconv

import (
	"errors"
	"fmt"
	"slices"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
)

// attachedParts returns the parts of a task that attachments provide. a can be nil.
func attachedParts(a *api.Attachments) kinds.Parts {
	return kinds.Executables.If(len(a.GetProgram()) > 0) | kinds.Bundles.If(a.GetShared() != nil || a.GetInput() != nil)
}

// attachmentsOf converts the attachments of a request. It returns nil if there are none.
func attachmentsOf(a *api.Attachments) (x *record.Attachments, err error) {
	if attachedParts(a) == 0 {
		return nil, nil
	}
	x = &record.Attachments{}
	for _, e := range a.Program {
		m, err := transfer.DecodeManifest(e.GetContent())
		if m == nil || err != nil {
			return nil, fmt.Errorf("the program for the architecture %.64q has no valid manifest", e.GetArch())
		}
		x.Program = append(x.Program, record.Executable{Arch: e.Arch, Content: *m})
	}
	if x.Shared, err = transfer.DecodeManifest(a.Shared); err != nil {
		return nil, fmt.Errorf("invalid shared files: %w", err)
	}
	if x.Input, err = transfer.DecodeManifest(a.Input); err != nil {
		return nil, fmt.Errorf("invalid input files: %w", err)
	}
	if x.PlainShared, err = plainTwinOf(x.Shared, a.PlainShared); err != nil {
		return nil, fmt.Errorf("invalid shared files: %w", err)
	}
	if x.PlainInput, err = plainTwinOf(x.Input, a.PlainInput); err != nil {
		return nil, fmt.Errorf("invalid input files: %w", err)
	}
	return x, nil
}

// plainTwinOf converts the plain twin of a bundle: the same files without attributes, which clients
// of release 0.11 can send. Both arguments can be nil.
func plainTwinOf(bundle *chunk.Manifest, twin *api.Manifest) (*chunk.Manifest, error) {
	if bundle == nil && twin != nil {
		return nil, errors.New("a plain twin needs its bundle")
	}
	return transfer.DecodeManifest(twin)
}

// Attachments describes attachments for workers and clients. The result for nil is nil.
func Attachments(a *record.Attachments) *api.Attachments {
	return showAttachments(a, transfer.EncodeManifest)
}

// attachedSizes is like Attachments, but only the input has its hashes.
func attachedSizes(a *record.Attachments) *api.Attachments {
	return showAttachments(a, func(m *chunk.Manifest) *api.Manifest {
		if m == nil {
			return nil
		}
		return &api.Manifest{Size: m.Size}
	})
}

// showAttachments describes attachments. The function show converts the manifests of the program
// and the shared bundle.
func showAttachments(a *record.Attachments, show func(*chunk.Manifest) *api.Manifest) *api.Attachments {
	if a == nil {
		return nil
	}
	v := &api.Attachments{Shared: show(a.Shared), Input: transfer.EncodeManifest(a.Input), PlainShared: show(a.PlainShared)}
	for i := range a.Program {
		v.Program = append(v.Program, &api.Executable{Arch: a.Program[i].Arch, Content: show(&a.Program[i].Content)})
	}
	return v
}

// attachedTo returns the attachments in options, which can be nil.
func attachedTo(o *record.TaskOptions) *record.Attachments {
	if o == nil {
		return nil
	}
	return o.Attached
}

func hasProgram(a *record.Attachments) bool { return a != nil && len(a.Program) > 0 }

// onlyInput returns attachments without their program and shared files. a can be nil.
func onlyInput(a *record.Attachments) *record.Attachments {
	if a == nil {
		return nil
	}
	return &record.Attachments{Input: a.Input}
}

// otherAttachments returns the names of the attachments that differ. a and b can be nil.
func otherAttachments(a, b *record.Attachments) []string {
	if a == b {
		return nil
	}
	var x, y record.Attachments
	if a != nil {
		x = *a
	}
	if b != nil {
		y = *b
	}
	return differing(
		difference{"program", !samePrograms(x.Program, y.Program)},
		difference{"shared files", !sameValue(x.Shared, y.Shared)},
		difference{"input files", !sameValue(x.Input, y.Input)})
}

// samePrograms reports whether two programs have a common architecture, and are equal for all
// common ones. Clients build for the workers that are present, so the same program can come for
// other architectures.
func samePrograms(a, b []record.Executable) bool {
	common := false
	for _, x := range a {
		for _, y := range b {
			if x.Arch == y.Arch && !sameValue(&x.Content, &y.Content) {
				return false
			}
			common = common || x.Arch == y.Arch
		}
	}
	return common || len(a)+len(b) == 0
}

func sameValue(a, b *chunk.Manifest) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Size == b.Size && slices.Equal(a.Chunks, b.Chunks)
}
