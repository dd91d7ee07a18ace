package jupyter

import (
	"farm/cmd/farm/internal/view/usage"
	"farm/tasks"
	"farm/tasks/export"
)

// saveLikeGet runs %save for an array, or for the variables of other namespaces. It writes the same
// file as "farm get --out".
func (r *run) saveLikeGet(s step, path string) error {
	if s.options.rowPerKey || s.options.lossy {
		return usage.Errorf("--row-per-key and --lossy apply neither to --from nor to an array")
	}
	group := r.conn.View(r.currentNamespace)
	isSingle := true
	if s.options.from != "" {
		var err error
		if group, isSingle, err = r.selectGroup(s.options.from); err != nil {
			return err
		}
	}
	variables := s.args[:len(s.args)-1] // the last argument is the file
	request := export.Get(group, variables...)
	request.Single = isSingle
	return r.writeGroup(s, group, request, path)
}

// gatherToFile runs %gather --out.
func (r *run) gatherToFile(s step) (err error) {
	var group *tasks.View
	if hasTargets := len(s.args) > 1; hasTargets {
		group, _, err = r.selectGroup(s.args[1])
	} else {
		var parts []string
		parts, err = r.findParts(s.args[0])
		group = r.conn.View(parts...)
	}
	if err != nil {
		return err
	}
	return r.writeGroup(s, group, export.Gather(group, s.args[0]), s.options.out)
}

// selectGroup is like findTargets for a magic that only reads, and so takes any number of
// namespaces. isSingle reports whether the choice is the name of one namespace.
func (r *run) selectGroup(choice string) (group *tasks.View, isSingle bool, err error) {
	selection, err := r.selectionOf(choice)
	if err != nil {
		return nil, false, err
	}
	group, err = r.conn.Select(r.workCtx, selection)
	return group, !tasks.IsSelection(selection), err
}

func (r *run) writeGroup(s step, group *tasks.View, request *export.Request, path string) error {
	if err := r.warnOfMessages(group.Names()); err != nil {
		return err
	}
	request.RawCSV, request.Pages = s.options.rawCSV, s.options.pages
	notes, err := request.Save(r.workCtx, path)
	for _, note := range notes {
		r.out.note("%s: %s", path, note)
	}
	return err
}
