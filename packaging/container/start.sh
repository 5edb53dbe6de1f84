#!/bin/sh
# Starts dropscale in the container image: the service, or else the command in the arguments.
#
# The configuration is either a file at /etc/dropscale/config.toml, or the text in DROPSCALE_CONFIG_TEXT.
set -eu

# The status is the one with which dropscale refuses a configuration.
fail() {
  echo "error: $*" >&2
  exit 2
}

write_private_config() {
  folder=$XDG_CONFIG_HOME/dropscale
  (
    umask 077
    # printf is built into the shell, so the text appears in no command line.
    mkdir -p "$folder" && printf '%s\n' "$config_text" > "$folder/config.toml"
  ) || fail "cannot write the configuration to $folder. Make that folder writable, or mount a folder with config.toml at ${mounted_config%/*}."
}

# dropscale's errors name the file, which the user has never seen. Forms and YAML often join the lines of a variable.
check_config_text() {
  problem=$(dropscale info --check --output text 2>&1) && return
  echo "$problem" | sed "s|$folder/config.toml|DROPSCALE_CONFIG_TEXT|g" >&2
  lines=$(grep -c . "$folder/config.toml" || true)
  echo "Lines in DROPSCALE_CONFIG_TEXT: $lines. If you wrote more, the text has lost its line ends. In YAML, start it with 'value: |'." >&2
  exit 2
}

# The text contains secrets, such as the URLs of receivers, and ssh would inherit the variable.
config_text=${DROPSCALE_CONFIG_TEXT:-}
unset DROPSCALE_CONFIG_TEXT

# dropscale looks for its configuration in this folder. Unlike --config, the variable leaves all flags to the arguments.
export XDG_CONFIG_HOME="${XDG_CONFIG_HOME:-/etc}"
mounted_config=$XDG_CONFIG_HOME/dropscale/config.toml

if [ -n "$config_text" ]; then
  [ ! -e "$mounted_config" ] || fail "there are two configurations. Remove either DROPSCALE_CONFIG_TEXT or $mounted_config."
  # This is the default folder, so dropscale also finds the file from a console in the container.
  XDG_CONFIG_HOME=$HOME/.config
  write_private_config
  check_config_text
fi

if [ $# -eq 0 ]; then
  if [ ! -f "$XDG_CONFIG_HOME/dropscale/config.toml" ]; then
    fail "no configuration found. Set DROPSCALE_CONFIG_TEXT to its text, or mount a folder with config.toml at ${mounted_config%/*}."
  fi
  set -- auto --watch --all --output text
fi
exec dropscale "$@"
