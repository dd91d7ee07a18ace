module example.test/bakery

go 1.27
