// Most of the time of these tests is spent waiting for servers, so more of them run at once than two cores suggest.
[assembly: CollectionBehavior(MaxParallelThreads = 10)]

namespace Chorus.Tests;

/// <summary>xunit looks for the definition of a collection only in the assembly of its tests.</summary>
[CollectionDefinition(nameof(MeasuringAlone), DisableParallelization = true)]
public sealed class ProgramTestsMeasuringAlone;
