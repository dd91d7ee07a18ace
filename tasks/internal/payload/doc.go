// Package payload has the programs and files that travel with a task or job.
//
// [Content] says what travels, and [Content.Attachments] lists and hashes it without a request.
// Each executable and each bundle of files is a [Parcel]. A [Carrier] makes the calls that refer to
// parcels, and uploads only the chunks that the farm lacks.
//
// A bundle is an archive of files. The farm stores a parcel in chunks, which a manifest lists by
// their hashes. Tasks, jobs and schedules hold their attachments while they can still run, and a
// task holds its output files until it is removed.
package payload
