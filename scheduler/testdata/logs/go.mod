// This file keeps the folder out of the module that users download.
module logs

go 1.26.0
