module regent/driver

go 1.19

require regent.example/regent v0.0.0

replace regent.example/regent => ../../../../../contrib/clients/go
