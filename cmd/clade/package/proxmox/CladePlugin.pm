package PVE::Storage::Custom::CladePlugin;

# The storage type "clade" for Proxmox VE. This file only translates: each method sends one JSON
# request to 'clade proxmox', and the rules are in Clade's package cluster/vm/proxmox.

use strict;
use warnings;

use Fcntl qw(O_RDONLY O_WRONLY SEEK_CUR SEEK_END SEEK_SET);
use IO::Handle;
use IPC::Open3 qw(open3);
use JSON::PP qw(decode_json encode_json);
use List::Util qw(max min);

use base qw(PVE::Storage::Plugin);

our @COMMAND = ('/usr/bin/clade', 'proxmox');

push @PVE::Storage::Plugin::SHARED_STORAGE, 'clade';

my $DISK = qr/(?:vm|base)-[0-9]+-[A-Za-z0-9_.-]+/;
my $CHUNK_BYTES = 1 << 20;

# Proxmox warns about any version but its own. Before version 11, it would store the token in storage.cfg.
sub api { return min(max(PVE::Storage->APIVER, 11), 15) }

sub type { return 'clade' }

sub plugindata {
    return {
        content => [{ images => 1, rootdir => 1 }, { images => 1 }],
        format => [{ raw => 1 }, 'raw'],
        'sensitive-properties' => { 'clade-token' => 1 },
    };
}

sub properties {
    my %descriptions = (
        'clade-api' => 'Addresses of the admin API, separated by commas. Default: the node on each host.',
        'clade-token' => 'A token with the role admin, for clade-api.',
        'clade-layout' => 'Data and parity shards of new disks, such as 2+1.',
        'clade-class' => 'The disk class of new disks.',
        'clade-prefix' => 'Begins the name of each volume. Default: the names of this cluster and this storage.',
    );
    return { map { $_ => { type => 'string', description => $descriptions{$_} } } keys %descriptions };
}

sub options {
    my @optional = qw(clade-api clade-token clade-layout clade-class content format nodes disable shared bwlimit);
    return { 'clade-prefix' => { optional => 1, fixed => 1 }, map { $_ => { optional => 1 } } @optional };
}

# Runs Clade, and returns its result. None of its output reaches the task log.
my sub ask {
    my ($method, $storeid, $scfg, %arguments) = @_;
    my %request = (method => $method, storage => $storeid, %arguments);
    $request{$_} = $scfg->{"clade-$_"} for qw(api prefix layout class);
    $request{vmid} = "$request{vmid}" if defined $request{vmid};
    $request{snapshot} = "$request{snapshot}" if defined $request{snapshot};

    local %ENV = (PATH => '/usr/sbin:/usr/bin:/sbin:/bin');
    local $SIG{PIPE} = 'IGNORE';
    local ($?, $/) = (0, undef);
    my $pid = open3(my $to, my $from, undef, @COMMAND);
    my $text = eval {
        print {$to} encode_json(\%request);
        close $to;
        readline($from) // '';
    };
    my $interruption = $@;    # such as the timeout of a lock, after which nothing may change
    kill 'KILL', $pid if !defined $text;
    waitpid $pid, 0;
    die $interruption if !defined $text;

    my $answer = eval { decode_json($text) };
    die "clade: no answer to $method: $text\n" if ref $answer ne 'HASH';
    die "clade: $answer->{error}\n" if defined $answer->{error};
    return $answer->{result};
}

# Proxmox's daemons run with -T, and pass these values to commands.
my sub number { return 0 + (($_[0] // '') =~ /\A([0-9]+)\z/ ? $1 : die "clade: the answer lacks a number\n") }
my sub name { return ($_[0] // '') =~ m{\A([A-Za-z0-9_./-]+)\z} ? "$1" : die "clade: the answer lacks a name\n" }

my sub round_up { return int($_[0]) + ($_[0] > int($_[0]) ? 1 : 0) }

my sub token {
    my (%sensitive) = @_;
    return exists $sensitive{'clade-token'} ? (token => $sensitive{'clade-token'} // '') : ();
}

sub on_add_hook {
    my ($class, $storeid, $scfg, %sensitive) = @_;
    $scfg->{'clade-prefix'} = name(ask('add', $storeid, $scfg, token(%sensitive)));
    return;
}

sub on_update_hook {
    my ($class, $storeid, $update, %sensitive) = @_;
    ask('configure', $storeid, $update, token(%sensitive));
    return;
}

sub on_update_hook_full {
    my ($class, $storeid, $scfg, $update, $delete, $sensitive) = @_;
    return $class->on_update_hook($storeid, $update, %{ $sensitive // {} });
}

sub on_delete_hook {
    my ($class, $storeid, $scfg) = @_;
    ask('configure', $storeid, $scfg, token => '');
    return;
}

# These are called before every operation, and must not wait. status tells whether Clade serves.
sub check_connection { return 1 }
sub activate_storage { return 1 }
sub deactivate_storage { return 1 }

sub status {
    my ($class, $storeid, $scfg) = @_;
    my $usage = ask('status', $storeid, $scfg);
    my ($free, $used) = map { number($usage->{$_}) } qw(free used);
    return ($free + $used, $free, $used, $usage->{active} ? 1 : 0);
}

sub parse_volname {
    my ($class, $volname) = @_;
    my ($base, $disk) = $volname =~ m{\A(?:(?=base-)($DISK)/)?($DISK)\z}
        or die "'$volname' is not a disk name such as vm-100-disk-0\n";
    my ($vmid) = $disk =~ /-([0-9]+)-/;
    my ($base_vmid) = ($base // '') =~ /-([0-9]+)-/;
    return ('images', $disk, $vmid, $base, $base_vmid, $disk =~ /\Abase-/ ? 1 : undef, 'raw');
}

sub path {
    my ($class, $scfg, $volname, $storeid, $snapshot) = @_;
    my ($vtype, $disk, $vmid) = $class->parse_volname($volname);
    my $path = "/dev/clade/pve/$storeid/$disk" . (length($snapshot) ? "\@$snapshot" : '');
    return wantarray ? ($path, $vmid, $vtype) : $path;
}

sub qemu_blockdev_options {
    my ($class, $scfg, $storeid, $volname, $machine_version, $options) = @_;
    my $path = $class->path($scfg, $volname, $storeid, $options->{'snapshot-name'});
    return { driver => 'host_device', filename => $path };
}

sub list_images {
    my ($class, $storeid, $scfg, $vmid, $vollist) = @_;
    my %wanted = map { $_ => 1 } @{ $vollist // [] };
    my @images;
    for my $disk (@{ ask('list', $storeid, $scfg) }) {
        my %image = (volid => "$storeid:" . name($disk->{name}), format => 'raw');
        $image{$_} = number($disk->{$_}) for qw(vmid size used);
        push @images, \%image if $vollist ? $wanted{ $image{volid} } : !defined $vmid || $vmid == $image{vmid};
    }
    return \@images;
}

sub volume_size_info {
    my ($class, $scfg, $storeid, $volname) = @_;
    my $disk = ask('info', $storeid, $scfg, disk => $volname);
    return wantarray ? (number($disk->{size}), 'raw', number($disk->{used}), undef) : number($disk->{size});
}

sub volume_has_feature {
    my ($class, $scfg, $feature, $storeid, $volname, $snapshot) = @_;
    my %features = (
        disk => [qw(snapshot template copy sparseinit rename)],
        template => [qw(clone copy sparseinit)],
        snapshot => [qw(snapshot copy)],
    );
    my $kind = length($snapshot) ? 'snapshot' : ($class->parse_volname($volname))[5] ? 'template' : 'disk';
    return (grep { $_ eq $feature } @{ $features{$kind} }) ? 1 : undef;
}

sub alloc_image {
    my ($class, $storeid, $scfg, $vmid, $format, $name, $kib) = @_;
    die "clade: a disk has the format raw, not $format\n" if $format ne 'raw';
    return name(ask('alloc', $storeid, $scfg, vmid => $vmid, name => $name, bytes => round_up($kib * 1024)));
}

sub free_image {
    my ($class, $storeid, $scfg, $volname) = @_;
    ask('free', $storeid, $scfg, disk => $volname);
    return undef;    # no cleanup worker
}

sub create_base {
    my ($class, $storeid, $scfg, $volname) = @_;
    return name(ask('template', $storeid, $scfg, disk => $volname));
}

sub clone_image {
    my ($class, $scfg, $storeid, $volname, $vmid, $snapshot) = @_;
    return name(ask('clone', $storeid, $scfg, disk => $volname, vmid => $vmid, snapshot => $snapshot));
}

sub rename_volume {
    my ($class, $scfg, $storeid, $volname, $vmid, $name) = @_;
    return "$storeid:" . name(ask('rename', $storeid, $scfg, disk => $volname, vmid => $vmid, name => $name));
}

sub volume_resize {
    my ($class, $scfg, $storeid, $volname, $bytes, $running, $snapshot) = @_;
    die "clade: a snapshot cannot be resized\n" if length($snapshot);
    return number(ask('resize', $storeid, $scfg, disk => $volname, bytes => round_up($bytes)));
}

sub activate_volume {
    my ($class, $storeid, $scfg, $volname, $snapshot) = @_;
    ask('activate', $storeid, $scfg, disk => $volname, snapshot => $snapshot);
    return 1;
}

sub deactivate_volume {
    my ($class, $storeid, $scfg, $volname, $snapshot) = @_;
    ask('deactivate', $storeid, $scfg, disk => $volname, snapshot => $snapshot);
    return 1;
}

sub map_volume {
    my ($class, $storeid, $scfg, $volname, $snapshot) = @_;
    $class->activate_volume($storeid, $scfg, $volname, $snapshot);
    return scalar $class->path($scfg, $volname, $storeid, $snapshot);
}

sub unmap_volume { return 1 }    # the device belongs to the activation

sub volume_snapshot {
    my ($class, $scfg, $storeid, $volname, $snapshot) = @_;
    return ask('snapshot', $storeid, $scfg, disk => $volname, snapshot => $snapshot);
}

sub volume_snapshot_rollback {
    my ($class, $scfg, $storeid, $volname, $snapshot) = @_;
    return ask('rollback', $storeid, $scfg, disk => $volname, snapshot => $snapshot);
}

sub volume_snapshot_delete {
    my ($class, $scfg, $storeid, $volname, $snapshot) = @_;
    return ask('delete-snapshot', $storeid, $scfg, disk => $volname, snapshot => $snapshot);
}

# Newer snapshots, such as those of a schedule, neither prevent a rollback nor are lost in it.
sub volume_rollback_is_possible {
    my ($class, $scfg, $storeid, $volname, $snapshot) = @_;
    ask('check-rollback', $storeid, $scfg, disk => $volname, snapshot => $snapshot);
    return 1;
}

# A container's snapshot is mounted without replaying its journal.
sub volume_snapshot_needs_fsfreeze { return 1 }

sub volume_qemu_snapshot_method { return 'storage' }

sub volume_import_formats {
    my ($class, $scfg, $storeid, $volname, $snapshot, $base_snapshot, $with_snapshots) = @_;
    return $with_snapshots || defined $base_snapshot ? () : ('raw+size');
}

sub volume_export_formats { return shift->volume_import_formats(@_) }

my sub check_stream {
    my ($format, $base_snapshot, $with_snapshots) = @_;
    die "clade: a disk is transferred as raw+size, in full and without its snapshots\n"
        if $format ne 'raw+size' || $with_snapshots || defined $base_snapshot;
}

my sub read_exactly {
    my ($from, $bytes) = @_;
    my $data = '';
    while (length($data) < $bytes) {
        my $count = sysread($from, $data, $bytes - length($data), length($data));
        die "clade: read: " . (defined $count ? 'the data ends early' : $!) . "\n" if !$count;
    }
    return $data;
}

my sub write_all {
    my ($to, $data) = @_;
    substr($data, 0, syswrite($to, $data) || die("clade: write: $!\n"), '') while length($data);
}

# With $sparse, zeros are skipped, so that they take no space in a new volume.
my sub copy {
    my ($from, $to, $bytes, $sparse) = @_;
    for (; $bytes > 0; $bytes -= $CHUNK_BYTES) {
        my $data = read_exactly($from, min($bytes, $CHUNK_BYTES));
        if ($sparse && $data !~ /[^\0]/) {
            sysseek($to, length($data), SEEK_CUR) or die "clade: seek: $!\n";
        } else {
            write_all($to, $data);
        }
    }
}

sub volume_export {
    my ($class, $scfg, $storeid, $stream, $volname, $format, $snapshot, $base_snapshot, $with_snapshots) = @_;
    check_stream($format, $base_snapshot, $with_snapshots);
    my $path = $class->map_volume($storeid, $scfg, $volname, $snapshot);
    sysopen(my $device, $path, O_RDONLY) or die "clade: $path: $!\n";
    my $bytes = number(0 + (sysseek($device, 0, SEEK_END) // die "clade: $path: $!\n"));
    sysseek($device, 0, SEEK_SET) or die "clade: $path: $!\n";
    write_all($stream, pack('Q<', $bytes));
    copy($device, $stream, $bytes);
    close $device;
    $class->deactivate_volume($storeid, $scfg, $volname, $snapshot) if length($snapshot);
    return;
}

sub volume_import {
    my ($class, $scfg, $storeid, $stream, $volname, $format, undef, $base_snapshot, $with_snapshots, $rename) = @_;
    check_stream($format, $base_snapshot, $with_snapshots);
    my $is_template = ($class->parse_volname($volname))[5];
    my $bytes = number(unpack('Q<', read_exactly($stream, 8)));
    my $disk = name(ask('import', $storeid, $scfg, disk => $volname, bytes => 0 + $bytes, rename => $rename ? \1 : \0));
    my $imported = eval {
        my $path = $class->map_volume($storeid, $scfg, $disk);
        sysopen(my $device, $path, O_WRONLY) or die "clade: $path: $!\n";
        copy($stream, $device, $bytes, 1);
        $device->sync && close($device) or die "clade: $path: $!\n";
        $class->deactivate_volume($storeid, $scfg, $disk);
        $is_template ? $class->create_base($storeid, $scfg, $disk) : $disk;
    };
    return "$storeid:$imported" if defined $imported;
    my $failure = $@;
    eval { $class->free_image($storeid, $scfg, $disk); 1 } or warn $@;
    die $failure;
}

1;
