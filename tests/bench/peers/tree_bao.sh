#!/bin/sh
# Prints all secrets below the folder that the argument names, with one `bao` command for each folder and secret.
set -eu

# The subshell keeps each level's variables apart.
print_folder() (
    names=$(bao kv list -mount=secret "$1")
    for name in ${names#*----}; do
        case $name in
            */) print_folder "$1$name" ;;
            *) bao kv get -mount=secret -format=json "$1$name" ;;
        esac
    done
)

print_folder "$1"
