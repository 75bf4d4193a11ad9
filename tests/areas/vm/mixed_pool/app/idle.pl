# Usage: idle.pl SECONDS NAME...
# Opens a connection to each service, and uses it before and after a pause. Prints a line for each
# service: its name, whose address it sees, and whether it answers after the pause.
use strict;
use IO::Select;
use IO::Socket::INET;

$SIG{PIPE} = 'IGNORE';
my ($seconds, @names) = @ARGV;

sub seen_address {
  my ($socket) = @_;
  print $socket "GET /client HTTP/1.1\r\n\r\n";
  my $answer;
  IO::Select->new($socket)->can_read(15) && sysread($socket, $answer, 4096) or return;
  return (split /\r\n\r\n/, $answer)[1];
}

my %sockets = map { $_ => IO::Socket::INET->new(PeerAddr => "$_:80") // die "cannot reach $_: $!\n" } @names;
my %seen = map { $_ => seen_address($sockets{$_}) // die "$_ does not answer\n" } @names;
sleep $seconds;
for (@names) {
  my $caller = $seen{$_} eq $sockets{$_}->sockhost ? 'caller' : 'balancer';
  print join(' ', $_, $caller, seen_address($sockets{$_}) ? 'answers' : 'dead'), "\n";
}
