using System.CommandLine;
using Chorus.Common.Hosting;

namespace Chorus.Tests.Hosting;

/// <summary>Settings of a replica that can be written in two forms.</summary>
public sealed class FlagFormTests
{
    [Theory]
    [InlineData("-v", false)]
    [InlineData("-v=false", true)]
    [InlineData("-v -quiet", true)]
    public void A_flag_wins_over_the_variable_of_its_opposite(string line, bool isQuiet) =>
        Assert.Equal(isQuiet, Read(line).Quiet);

    [Fact]
    public void A_duration_with_units_is_the_same_as_its_number()
    {
        ReplicaHostOptions plain = Read("-keepfor 5400 -election 1500").Host;
        ReplicaHostOptions withUnits = Read("-keepfor 1h30m -election 1.5s").Host;
        Assert.Equal((plain.Snapshots, plain.Raft), (withUnits.Snapshots, withUnits.Raft));
    }

    private static ReplicaProcessOptions Read(string line)
    {
        var flags = new ReplicaFlags();
        RootCommand root = flags.Declare("Replica", "");
        Flag.SetVariables(root, name => name == "CHORUS_QUIET" ? "1" : null);
        return flags.Read(root.Parse($"-id a {line}"), host => host);
    }
}
