// Package payload has the programs and files that travel with a task or job.
//
// [Content] says what travels, and [Content.Attachments] lists and hashes it without a request.
// Each executable and each bundle of files is a [Parcel]. A [Carrier] makes the calls that refer to
// parcels, and uploads only the chunks that the farm lacks.
//
// In the farm, tasks, jobs and schedules hold their attachments while they can still run
// (scheduler/blob.go), and a task holds its output files until it is removed
// (scheduler/internal/blobs/files.go).
package payload
