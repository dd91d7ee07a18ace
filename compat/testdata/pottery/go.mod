module example.test/pottery

go 1.26
