module regent/driver

go 1.27.0

require regent.example/regent v0.0.0

replace regent.example/regent => ../../../../../contrib/clients/go
