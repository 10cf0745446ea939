package human

// Forms is the text that "walctl help input" and "tidemark help input" print. It has no final newline.
const Forms = `walctl and tidemark read the same forms of numbers, times and text. They refuse a form
that has two meanings, and the error names the cause.

A number is decimal, unless it names its base. So 010 is ten. It must be in the range
of its flag.

  accepted  10   010   1_000   10.0   0x10   0o10   0b10
  refused   1,000   1.000   1e3

A size is in bytes. The units k, M, G, T, P and E are powers of 1000. Ki, Mi and so on
are powers of 1024. A point always marks decimals. A comma is refused where it could
mark decimals.

  accepted  4096   10MB   1.5GB   1MiB   1 mib   1,048,576
  refused   1,5GB   1,500GB   4.000

A rate is a size, with or without "/s". It always counts bytes, never bits.
The usual ways to write a rate of bits are refused.

  accepted  50MiB   50MiB/s   50Mb   50mb/s
  refused   50Mb/s   50Mbit   50Mbps

A duration needs a unit, and is at most 292 years. A day has 24 hours, and a year has
365 days. There is no unit for months.

  accepted  0   500ms   90s   15m   12h   1.5d   1d6h   2w   1y   7 days
  refused   30   1M   1mo   1,5d

A time needs a zone: Z for UTC, or an offset. Only on a machine in UTC may you leave the
zone out, or pass a date alone. A number of 13 digits is milliseconds since 1970. A
duration means so long ago, and 0 means now. You may also pass a time as Go prints it,
or as date prints it in English. The zone of date must be UTC, GMT, an offset, or the
zone of this machine. A restore to a time in the future prints a warning.

  accepted  2026-01-31 12:00Z   2026-01-31T12:00:00.250Z
  accepted  2026-01-31T13:00+0100   1769860800000
  refused   1769860800   01/02/2026   20260131

A path is refused if it looks like the address of another machine, or begins with a ~
that no shell has expanded. If its first name exists already, it gets only a warning. So
does a name with a number, such as orders:0. A URL is always refused.

  accepted  backup   ./nas:/backup   ./~/backup   db-2026-01-31T12:00
  refused   gs://bucket   nas:/backup   me@nas:backup   nas:backup   ~/backup

The command append makes a record of each line of a text. It reports each of these
cases once on the standard error:

  the input has                         the result
  a byte-order mark, on any line        records without the mark
  UTF-16 with a byte-order mark         records in UTF-8
  UTF-16 without a mark                 an error that names the encoding
  UTF-32, or broken UTF-16              an error that names the encoding
  UTF-16 after a first line in UTF-8    records with the exact bytes
  CRLF at the end of all lines          records without the CR
  CRLF at the end of only some lines    records with the CR
  only CR, and no LF                    one record

All other bytes stay as they are, also those of Latin-1. The flag --raw keeps the exact
bytes, and ends a line only at LF. Use it for binary lines.

append can misread two kinds of input. It recognizes UTF-16 without a mark by its zero
bytes, so a short text without ASCII characters may pass as bytes. Lines in UTF-8 after
lines in UTF-16 are an error if the last line ends in CRLF. Otherwise append may read
them as UTF-16.

In a file, append checks all line ends first, also if the file is the standard input. In
a pipe, it appends the lines as they arrive. So the lines that arrive with the first one
decide, up to about 64 KiB. If they all end in CRLF, a later line without CR stops the
command. The error says which lines are in the log. Those lines have lost their CR.`
