// This file keeps the folder out of the module that users download.
module stored

go 1.27.0
