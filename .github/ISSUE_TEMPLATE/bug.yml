name: Bug
description: The log does something else than its documentation says
labels: [bug]
body:
  - type: textarea
    id: what
    attributes:
      label: What happened, and what did you expect?
      description: The whole error text, and a program that shows it if you have one
    validations:
      required: true
  - type: textarea
    id: verify
    attributes:
      label: Output of `walctl verify DIR`
      description: "`go install github.com/tidemark/tidemark/cmd/walctl@latest` installs it. It changes nothing. Please keep a copy of the directory."
      render: text
  - type: input
    id: system
    attributes:
      label: Version of Tidemark and of Go, operating system, file system
    validations:
      required: true
