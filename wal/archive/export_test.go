package archive

// DirOn is Dir on another file system.
var DirOn = dirOn
