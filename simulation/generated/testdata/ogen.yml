# The client alone, which compiles in a fraction of the time.
generator:
  features:
    disable_all: true
    enable: [paths/client, client/request/validation]
