# Prints the folders in /proc/mounts that are not on the droplet's own disk.

$3 ~ /^(nfs|cifs|smb|ceph|9p|lustre|fuse\.|autofs|squashfs|proc|sysfs)/ {
    gsub(/\\040/, " ", $2)
    print $2
}
