# Sends a packet to each port of a cluster, and one of ESP. Arguments: source and target address.
use strict;
use Fcntl;
use Socket qw(:DEFAULT inet_pton pack_sockaddr_in6);

my ($source, $target) = @ARGV;
my $family = $target =~ /:/ ? AF_INET6 : AF_INET;
sub address { ($family == AF_INET ? \&pack_sockaddr_in : \&pack_sockaddr_in6)->($_[1], inet_pton($family, $_[0])) }

my @open;
for ([SOCK_STREAM, 0, 2377], [SOCK_STREAM, 0, 7946], [SOCK_DGRAM, 0, 7946], [SOCK_DGRAM, 0, 4789], [SOCK_RAW, 50, 0]) {
  my ($type, $protocol, $port) = @$_;
  socket(my $socket, $family, $type, $protocol) or die "socket: $!\n";
  bind($socket, address($source, 0)) or die "bind: $!\n";
  fcntl($socket, F_SETFL, O_NONBLOCK);
  connect($socket, address($target, $port)) or $! =~ /in progress/ or die "connect: $!\n";
  send($socket, "\0" x 16, 0) or die "send: $!\n" if $type != SOCK_STREAM;
  push @open, $socket;
}
select(undef, undef, undef, 0.5);
