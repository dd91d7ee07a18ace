package apiconv

import (
	"fmt"
	"slices"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
)

// Attachments are the large values that come with a task or job: its program, with one executable
// for each architecture, a bundle of files that the tasks share, and a bundle of input files. The
// state holds only their manifests. This file converts attachments in both directions, and compares
// them.

// attachedParts returns a bit set that tells whether the attachments, which can be nil, have
// executables and bundles. The set is 0 if they have neither.
func attachedParts(a *api.Attachments) kinds.Parts {
	return kinds.Executables.If(len(a.GetProgram()) > 0) | kinds.Bundles.If(a.GetShared() != nil || a.GetInput() != nil)
}

// attachmentsOf converts the attachments of a request. It returns nil if there are none.
func attachmentsOf(given *api.Attachments) (attached *record.Attachments, err error) {
	if attachedParts(given) == 0 {
		return nil, nil
	}
	attached = &record.Attachments{}
	for _, executable := range given.Program {
		manifest, err := transfer.DecodeManifest(executable.GetContent())
		if manifest == nil || err != nil {
			return nil, fmt.Errorf("the program for the architecture %.64q has no valid manifest", executable.GetArch())
		}
		attached.Program = append(attached.Program, record.Executable{Arch: executable.Arch, Content: *manifest})
	}
	if attached.Shared, err = transfer.DecodeManifest(given.Shared); err != nil {
		return nil, fmt.Errorf("invalid shared files: %w", err)
	}
	if attached.Input, err = transfer.DecodeManifest(given.Input); err != nil {
		return nil, fmt.Errorf("invalid input files: %w", err)
	}
	return attached, nil
}

// Attachments describes attachments for workers and clients. It returns nil for nil.
func Attachments(a *record.Attachments) *api.Attachments {
	return describeAttachments(a, transfer.EncodeManifest)
}

// describeAttachmentSizes is like Attachments, but reduces the manifests of the program and the
// shared files to their sizes.
func describeAttachmentSizes(a *record.Attachments) *api.Attachments {
	return describeAttachments(a, func(m *chunk.Manifest) *api.Manifest {
		if m == nil {
			return nil
		}
		return &api.Manifest{Size: m.Size}
	})
}

// describeAttachments converts the manifests of the program and the shared files with
// describeManifest. The manifest of the input files is always complete.
func describeAttachments(a *record.Attachments, describeManifest func(*chunk.Manifest) *api.Manifest) *api.Attachments {
	if a == nil {
		return nil
	}
	desc := &api.Attachments{Shared: describeManifest(a.Shared), Input: transfer.EncodeManifest(a.Input)}
	for i := range a.Program {
		desc.Program = append(desc.Program, &api.Executable{Arch: a.Program[i].Arch, Content: describeManifest(&a.Program[i].Content)})
	}
	return desc
}

// attachedTo returns the attachments in options, which can be nil.
func attachedTo(opts *record.TaskOptions) *record.Attachments {
	if opts == nil {
		return nil
	}
	return opts.Attached
}

func hasProgram(a *record.Attachments) bool { return a != nil && len(a.Program) > 0 }

// onlyInput returns attachments without their program and shared files. a can be nil.
func onlyInput(a *record.Attachments) *record.Attachments {
	if a == nil {
		return nil
	}
	return &record.Attachments{Input: a.Input}
}

// attachmentDifferences returns the names of the attachments that differ. a and b can be nil.
func attachmentDifferences(a, b *record.Attachments) []string {
	if a == b {
		return nil
	}
	var none record.Attachments
	if a == nil {
		a = &none
	}
	if b == nil {
		b = &none
	}
	return differenceNames(
		difference{"program", !samePrograms(a.Program, b.Program)},
		difference{"shared files", !sameManifest(a.Shared, b.Shared)},
		difference{"input files", !sameManifest(a.Input, b.Input)})
}

// samePrograms reports whether two programs have a common architecture, and are equal for all
// common architectures. Clients build only for the workers that are present, so the same program
// can come with other architectures. Two empty programs are the same too.
func samePrograms(a, b []record.Executable) bool {
	shareArch := false
	for _, exeA := range a {
		for _, exeB := range b {
			if exeA.Arch != exeB.Arch {
				continue
			}
			if !sameManifest(&exeA.Content, &exeB.Content) {
				return false
			}
			shareArch = true
		}
	}
	return shareArch || len(a)+len(b) == 0
}

func sameManifest(a, b *chunk.Manifest) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Size == b.Size && slices.Equal(a.Chunks, b.Chunks)
}
