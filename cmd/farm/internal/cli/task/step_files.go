package task

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"farm/cmd/farm/internal/cli/work"
	"farm/tasks"
)

// folderOf returns the folder for the files of a namespace, or "" without --out-dir.
func (s *stepOutput) folderOf(ns string) string {
	if s.labelled && s.options.outDir != "" {
		return filepath.Join(s.options.outDir, ns)
	}
	return s.options.outDir
}

// saveFilesOfMessages writes the files that the messages of a plain step (one without rounds) have
// created, or tells the user how to get them. keepsFailed is --keep-failed-files.
func (s *stepOutput) saveFilesOfMessages(ctx context.Context, report *tasks.StepReport, keepsFailed bool) error {
	if ctx.Err() != nil {
		return nil //nolint:nilerr // the caller reports the interruption
	}
	if keepsFailed {
		s.saveFilesOfFailedMessages(ctx, report)
	}
	messages := report.Messages.Files
	if i := slices.IndexFunc(messages, func(m *tasks.Info) bool { return m.Discarded != "" }); i >= 0 {
		work.TellDiscarded(s.io, messages[i].ID, messages[i].Discarded)
	}
	kept := slices.DeleteFunc(slices.Clone(messages), func(m *tasks.Info) bool { return m.CreatedBytes == 0 })
	switch {
	case len(kept) == 0:
		// Empty folders are worth a message only if no message has created files. Otherwise one
		// namespace may have written the files for the whole group.
		return s.reportEmptyFolders(ctx)
	case s.options.outDir == "":
		s.io.Message("the farm keeps the files that messages have created; to write them, repeat the command with --id %s --out-dir FOLDER", report.ID)
		return nil
	}
	var conflicts error
	for _, m := range kept {
		dir := s.folderOf(m.Namespace)
		err := s.conn.SaveFiles(ctx, m.ID, dir)
		if err != nil && !errors.Is(err, tasks.ErrFileConflict) {
			return err
		}
		conflicts = errors.Join(conflicts, work.AdviseOverwrite(err, dir, m.ID))
	}
	s.io.Message("wrote the files of the messages to %s", s.options.outDir)
	return conflicts
}

// reportEmptyFolders tells the user of each folder below --out-dir that has received no file.
// work.SaveFiles prints that message for a task without files.
func (s *stepOutput) reportEmptyFolders(ctx context.Context) (err error) {
	for _, part := range s.withoutFiles {
		err = errors.Join(err, work.SaveFiles(ctx, s.io, s.conn, part, s.folderOf(part.Namespace)))
	}
	return err
}

// saveFilesOfFailedMessages writes the files that --keep-failed-files has kept of the messages of a
// step or loop.
func (s *stepOutput) saveFilesOfFailedMessages(ctx context.Context, report *tasks.StepReport) {
	for _, failed := range report.Messages.Failed {
		taskErr, hasRun := errors.AsType[*tasks.TaskError](failed)
		if !hasRun || taskErr.Task == "" {
			continue
		}
		if info, err := s.conn.Get(ctx, taskErr.Task); err == nil { // the failure stays the error of the command
			work.SaveFailedFiles(ctx, s.io, s.conn, info, s.folderOf(failed.Namespace))
		}
	}
}
