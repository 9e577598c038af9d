using System.Runtime.CompilerServices;
using Chorus.Common.Protocol;

namespace Chorus.Simulation;

/// <summary>Scales the limits down before the simulator runs, also when a test host has loaded it.</summary>
internal static class SmallLimits
{
    [ModuleInitializer]
    internal static void Select() => ScaledLimits.ScaleDown();
}
