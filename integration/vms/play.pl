# Calls the methods of CladePlugin.pm under -T, without any of Proxmox's code.
#
#     perl -T play.pl DIRECTORY API_VERSION COMMAND...
#
# DIRECTORY has the plugin, and the FIFOs "call" and "result". A call is one line of JSON: the storage's
# properties, a method, and its arguments. Among these, "SCFG" stands for the properties, and
# "<FILE" and ">FILE" for open files.
use strict;
use warnings;

use JSON::PP qw(decode_json encode_json);
use Scalar::Util qw(tainted);

my ($dir, $version, @command) = map { /(.*)/s } @ARGV;

package PVE::Storage::Plugin { our @SHARED_STORAGE }    # no behaviour that a test could rely on
package PVE::Storage { sub APIVER { return $version } }
$INC{'PVE/Storage/Plugin.pm'} = __FILE__;

require "$dir/CladePlugin.pm";
{ no warnings qw(once); @PVE::Storage::Custom::CladePlugin::COMMAND = @command }

# Tests without a kernel driver keep their /dev in DIRECTORY.
package Relocated {
    our @ISA = ('PVE::Storage::Custom::CladePlugin');
    sub map_volume { return $dir . shift->SUPER::map_volume(@_) }
}
my $class = -d "$dir/dev" ? 'Relocated' : 'PVE::Storage::Custom::CladePlugin';

sub has_taint {
    return grep { ref eq 'ARRAY' ? has_taint(@$_) : ref eq 'HASH' ? has_taint(values %$_) : tainted($_) } @_;
}

sub argument {
    my ($value, $scfg) = @_;
    return $value if !defined $value || ref $value;
    return $scfg if $value eq 'SCFG';
    my ($mode, $path) = $value =~ /\A([<>])(.*)/ or return ($value =~ /(.*)/s)[0];
    open(my $file, $mode, $path) or die "$path: $!\n";
    return $file;
}

$SIG{__WARN__} = sub { die "warning: $_[0]" };
while (1) {
    open(my $in, '<', "$dir/call") or die "call: $!\n";
    my ($scfg, $method, @arguments) = @{ decode_json(readline $in) };
    close $in;
    ($method) = $method =~ /(\w+)/;
    my $answer = eval {
        my @result = $class->$method(map { argument($_, $scfg) } @arguments);
        die "the result is tainted\n" if has_taint(@result);
        +{ result => \@result, scfg => $scfg, shared => \@PVE::Storage::Plugin::SHARED_STORAGE };
    } // { error => $@ };
    open(my $out, '>', "$dir/result") or die "result: $!\n";
    print {$out} encode_json($answer), "\n";
    close $out;
}
