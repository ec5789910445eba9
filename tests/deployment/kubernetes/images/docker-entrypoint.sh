#!/bin/sh
# The image's own script also changes file owners, which the chart turns off.
exec "$@"
