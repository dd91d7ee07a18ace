package bundle

import "time"

// The files of a bundle keep the order of their modification times, so that an index does not look
// older than its data. They should also be newer than the files of earlier bundles. The clock of a
// file system advances in steps, so two bundles could get the same time in one job and different
// times in the next, which would make the next job of a pipeline run again.
//
// d.newest is the latest time that a staged file has got. There are two cases:
//
//   - A bundle with just one file has no order to keep. The file keeps the time of the file system
//     if that is after d.newest, and otherwise gets d.newest plus a microsecond.
//   - The files of any other bundle get their times from the finer clock of the process, whatever
//     d.newest is. With 100 entries, these times lie in the last 100 microseconds. Staging the
//     entries has taken longer, so the times are after those of the bundles whose Write had returned
//     before. Bundles that are written concurrently have no order.

// setTimes sets the modification times of the staged files of a bundle. dates are the RecentDates
// of its entries.
func (d *OutDir) setTimes(files []staged, dates Dates) {
	d.newestMu.Lock()
	defer d.newestMu.Unlock()
	if isSingleFile := len(files) == 1 && files[0].Kind != Folder; isSingleFile {
		d.makeNewest(files[0].temp)
		return
	}
	for _, f := range files {
		if f.Kind != Folder {
			d.setTime(f.temp, dates.Of(f.Entry).Round(0)) // without the monotonic clock, as in the time of a file
		}
	}
}

// makeNewest makes a staged file newer than all earlier ones. The caller holds d.newestMu.
func (d *OutDir) makeNewest(temp string) {
	info, err := d.staging.root.Lstat(temp)
	if err != nil {
		return
	}
	if info.ModTime().After(d.newest) { // it can keep the time from its file system
		d.newest = info.ModTime()
		return
	}
	d.setTime(temp, d.newest.Add(time.Microsecond))
}

// setTime gives a staged file exactly this modification time, and keeps d.newest up to date. The
// caller holds d.newestMu.
func (d *OutDir) setTime(temp string, date time.Time) {
	if date.After(d.newest) {
		d.newest = date
	}
	_ = d.staging.root.Chtimes(temp, time.Time{}, date) // some file systems refuse this, and the content matters more
}
