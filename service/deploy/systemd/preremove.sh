#!/bin/sh
# For a removal, dpkg passes "remove" and rpm passes 0. The data and the user stay.
case $1 in
remove | 0) [ ! -d /run/systemd/system ] || systemctl disable --now tidemark.service ;;
esac
